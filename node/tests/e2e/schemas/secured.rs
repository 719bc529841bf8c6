//! Uses the registry of `waymark dev --secure` with a password.

use std::process::Command;

use crate::cluster::Program;
use crate::kafka_clients::secured::cluster::{PASSWORD, SecuredCluster, SecuredPort};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_with_a_password_gets_only_the_schemas_of_its_topics() {
    let cluster = SecuredCluster::start(&[]).await;
    cluster.add_user("billing");
    cluster.run("topic create orders --partitions 1");
    cluster.run("acl allow billing read --topic orders");
    for (subject, text) in [("orders-value", "\"string\""), ("salaries-value", "\"long\"")] {
        cluster.run(&format!(
            "schema register {subject} --type avro {}",
            cluster.file(text).display()
        ));
    }
    cluster.run_with("produce orders --schema orders-value", "\"own\"\n");
    cluster.run_with("produce orders --schema salaries-value", "123456\n");

    let (_, urls) = cluster.greeting.split_once("The schema registry is at ").unwrap();
    let url = urls.split([',', '\n']).next().unwrap();
    let get = |password: &str, path: &str| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--cacert", &cluster.admin_file("ca.crt")]);
        curl.args(["--user", &format!("billing:{password}"), &format!("{url}{path}")]);
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };
    assert_eq!(get(PASSWORD, "/subjects"), r#"["orders-value"]"#);
    assert!(get(PASSWORD, "/schemas/ids/2").contains("40301"));
    assert!(get("wrong", "/subjects").contains("401"));

    let profile = cluster.file(&format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=billing\n\
         sasl.password={PASSWORD}\nssl.ca.location={}\nbootstrap.servers={}\n",
        cluster.admin_file("ca.crt"),
        cluster.address(1, SecuredPort::Grpc),
    ));
    let mut consume = Command::new(Program::Current.path());
    consume.args(["consume", "orders", "-e", "--decode", "--profile"]).arg(profile);
    let read = consume.output().unwrap();
    let [values, notes] = [&read.stdout, &read.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(values.contains("own") && !values.contains("123456"), "{read:?}");
    assert!(notes.contains("id 2 cannot be read"), "{read:?}");
}
