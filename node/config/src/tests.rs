//! Tests of configuration parsing, validation and error messages.

use super::*;

const SHIPPED: &str = include_str!("../../../deploy/node.toml");
/// Every setting of the first release, with its default. Never changes.
const FIRST_RELEASE: &str = include_str!("first-release.toml");

fn parse(text: &str) -> Result<Config, ConfigError> {
    Config::parse(text, [])
}

fn complaint(text: &str) -> String {
    parse(text).unwrap_err().to_string()
}

fn with_environment(text: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    Config::parse(text, variables.iter().map(owned))
}

#[test]
fn the_shipped_file_is_the_page_of_all_defaults() {
    assert_eq!(parse(SHIPPED), Ok(Config::default()));
    let page = commented_defaults();
    assert!(
        page == SHIPPED,
        "deploy/node.toml has drifted: write `waymark node --print-defaults` into it"
    );
}

#[test]
fn the_shipped_file_shows_every_setting() {
    let file: toml::Table = SHIPPED.parse().unwrap();
    for (section, _, settings) in Config::chapters() {
        for setting in settings {
            let key = setting.key;
            assert!(file[section].get(key).is_some(), "{section}.{key} is missing");
            assert!(!setting.about.concat().trim().is_empty(), "{section}.{key} says nothing");
        }
    }
}

#[test]
fn every_setting_that_is_described_as_a_file_or_a_directory_refuses_a_url() {
    let mut paths = 0;
    for (section, _, settings) in Config::chapters() {
        for setting in settings {
            let about = setting.about.concat();
            let beginnings = ["Data directory", "Directory ", "File containing "];
            if beginnings.iter().any(|beginning| about.trim_start().starts_with(beginning)) {
                let why = complaint(&format!("[{section}]\n{} = 's3://a/b'", setting.key));
                assert!(why.contains(setting.key) && why.contains("is a URL"), "{why}");
                paths += 1;
            }
        }
    }
    assert!(paths >= 6, "{paths}");
}

#[test]
fn every_default_is_legal() {
    for (section, _, settings) in Config::chapters() {
        for setting in settings {
            let text = format!("[{section}]\n{} = {}", setting.key, setting.default);
            assert_eq!(parse(&text), Ok(Config::default()), "{text}");
        }
    }
}

#[test]
fn the_file_that_the_first_release_shipped_is_accepted() {
    parse(FIRST_RELEASE).unwrap();
}

#[test]
fn settings_keep_their_former_names() {
    let then = "[store]\nreserve_bytes = \"2 GiB\"\n[network]\nappend_idle = \"3 s\"";
    let now = "[store]\nmin_free_bytes = \"2 GiB\"\n[network]\nappend_timeout = \"3 s\"";
    assert_eq!(parse(then), parse(now));
    assert_ne!(parse(then), Ok(Config::default()));
    let variables =
        [("WAYMARK_STORE_RESERVE_BYTES", "2 GiB"), ("WAYMARK_NETWORK_APPEND_IDLE", "3 s")];
    assert_eq!(with_environment("[store]\nmin_free_bytes = 0", &variables), parse(now));
    let both = "[store]\nreserve_bytes = 1\nmin_free_bytes = 2";
    assert!(
        complaint(both).contains("store.reserve_bytes is the former name of store.min_free_bytes")
    );
}

#[test]
fn a_value_out_of_range_is_named_with_its_range() {
    assert_eq!(
        complaint("[journal]\nfile_bytes = 3"),
        "journal.file_bytes = 3 is out of range: 1 MiB to 1 GiB"
    );
    assert_eq!(
        complaint("[log]\nformat = \"xml\""),
        "log.format = \"xml\" is out of range: text or json"
    );
}

#[test]
fn metrics_have_an_address_or_none() {
    assert_eq!(Config::default().metrics.listens_at(), Some("127.0.0.1:7201"));
    let off = parse("[metrics]\naddress = \"off\"").unwrap();
    assert_eq!(off.metrics.listens_at(), None);
    assert_eq!(
        complaint("[metrics]\naddress = \"on\""),
        "metrics.address = \"on\" is out of range: host:port, or off"
    );
}

#[test]
fn a_value_of_another_kind_is_named_with_what_is_expected() {
    assert_eq!(
        complaint("[consensus]\nheartbeat = 200"),
        "consensus.heartbeat = 200 is not a time such as \"500 ms\" or \"30 s\""
    );
}

#[test]
fn what_does_not_exist_is_refused_with_what_does() {
    assert_eq!(
        complaint("[listen]\nclients = \"a:1\""),
        "there is no setting listen.clients; its section has client, peer, kafka, \
         kafka_protocol, connections, peer_connections, connections_per_address, streams_per_connection, \
         kafka_listeners"
    );
    assert!(complaint("[jurnal]\n").starts_with("there is no section [jurnal]; the sections are"));
    assert!(complaint("stray = 1").starts_with("there is no section [stray]"));
    assert!(complaint("[cluster]\nnodes = [{ ID = 1 }]").contains("cluster.nodes.ID"));
}

#[test]
fn settings_that_contradict_each_other_are_refused() {
    let hasty = "[consensus]\nheartbeat = \"200 ms\"\nelection_min = \"200 ms\"";
    assert!(complaint(hasty).contains("not below consensus.election_min"));
    let slow = "[consensus]\nheartbeat = \"500 ms\"";
    assert!(complaint(slow).contains("a third of consensus.election_max"));
    let short = "[journal]\nfile_bytes = \"2 MiB\"\nflush_bytes = \"256 KiB\"";
    assert!(complaint(short).contains("an eighth of journal.file_bytes"));
    let late = "[store]\nreserve_bytes = \"511 MiB\"";
    assert!(complaint(late).contains("store.critical_free_bytes is above store.min_free_bytes"));
    let node = |id: u32, port: u16| {
        format!("{{ id = {id}, client = \"h:{port}\", peer = \"h:{}\" }}", port + 100)
    };
    let list = |nodes: &[String]| format!("[cluster]\nnodes = [{}]", nodes.join(", "));
    assert!(complaint(&list(&[node(1, 1), node(1, 2)])).contains("node 1 twice"));
    assert!(complaint(&list(&[node(1, 1), node(2, 1)])).contains("the address h:1 twice"));
    assert!(complaint(&list(&[node(2, 1)])).contains("node.id = 1 is not in cluster.nodes"));
    assert_eq!(parse(&list(&[node(1, 1), node(2, 2)])).unwrap().nodes.len(), 2);
}

#[test]
fn the_environment_wins_over_the_file() {
    let variables = [
        ("WAYMARK_JOURNAL_FILE_BYTES", "128 MiB"),
        ("WAYMARK_NODE_ID", "2"),
        ("WAYMARK_CLUSTER_NODES", r#"[{ id = 2, client = "h:1", peer = "h:2" }]"#),
        ("WAYMARK_SOMETHING", "of somebody else"),
        ("PATH", "/bin"),
    ];
    let config = with_environment("[journal]\nfile_bytes = \"8 MiB\"", &variables).unwrap();
    assert_eq!(config.journal.file_bytes, Size::mib(128));
    assert_eq!(config.node.id, 2);
    assert_eq!(config.nodes[0].peer, "h:2");
}

#[test]
fn the_environment_is_held_to_the_same_rules() {
    let refused = with_environment("", &[("WAYMARK_JOURNAL_FILE_BITES", "1")]).unwrap_err();
    assert!(refused.to_string().starts_with("there is no setting journal.file_bites"));
    let refused = with_environment("", &[("WAYMARK_JOURNAL_FILE_BYTES", "1")]).unwrap_err();
    assert!(refused.to_string().contains("1 MiB to 1 GiB"));
}

#[test]
fn a_node_without_a_list_is_a_cluster_of_its_own() {
    let config = parse("[listen]\nclient = \"127.0.0.1:9\"").unwrap();
    let nodes = config.listed_nodes();
    assert_eq!((nodes.len(), nodes[0].client.as_str()), (1, "127.0.0.1:9"));
}

#[test]
fn what_kubernetes_tells_of_its_services_is_no_setting() {
    let variables = [
        ("WAYMARK_NODE_SERVICE_HOST", "10.0.0.7"),
        ("WAYMARK_NODE_SERVICE_PORT", "7001"),
        ("WAYMARK_NODE_SERVICE_PORT_CLIENT", "7001"),
        ("WAYMARK_NODE_PORT", "tcp://10.0.0.7:7001"),
        ("WAYMARK_NODE_PORT_7001_TCP", "tcp://10.0.0.7:7001"),
        ("WAYMARK_NODE_PORT_7001_TCP_PROTO", "tcp"),
        ("WAYMARK_NODE_PORT_7001_TCP_PORT", "7001"),
        ("WAYMARK_NODE_PORT_7001_TCP_ADDR", "10.0.0.7"),
        ("WAYMARK_CLUSTER_PEER_SERVICE_HOST", "10.0.0.8"),
        ("WAYMARK_METRICS_PORT_7201_UDP", "udp://10.0.0.8:7201"),
    ];
    assert_eq!(with_environment("", &variables), Ok(Config::default()));
    let mistaken = with_environment("", &[("WAYMARK_NODE_PORT", "7001")]).unwrap_err();
    assert!(mistaken.to_string().starts_with("there is no setting node.port"));
}

#[test]
fn nobody_is_told_an_address_that_stands_for_all_of_a_machine() {
    let mut alone = parse("[listen]\nclient = \"0.0.0.0:9\"\npeer = \"[::]:10\"").unwrap();
    let derived = alone.derive_addresses("web");
    let node = alone.listed_nodes().remove(0);
    assert_eq!((node.client.as_str(), node.peer.as_str()), ("web:9", "web:10"));
    assert_eq!(derived[0].setting, "advertise.client");

    let mut for_clients = parse("[listen]\nclient = \"0.0.0.0:9\"").unwrap();
    for_clients.derive_addresses("web");
    assert_eq!(for_clients.listed_nodes()[0].client, "web:9", "its peers' port is on loopback");

    let list = r#"[{ id = 1, client = "0.0.0.0:1", peer = "0.0.0.0:2" },
                   { id = 2, client = "0.0.0.0:3", peer = "b:2" },
                   { id = 3, client = "0.0.0.0:5", peer = "0.0.0.0:6" }]"#;
    let mut listed = parse(&format!("[cluster]\nnodes = {}", list.replace('\n', ""))).unwrap();
    listed.derive_addresses("a");
    let told: Vec<String> = listed.listed_nodes().into_iter().map(|node| node.client).collect();
    assert_eq!(told, ["a:1", "b:3", "a:5"]);
}

#[test]
fn nodes_that_list_no_address_for_kafkas_clients_have_one_at_the_same_port() {
    let list = r#"nodes = [{ id = 1, client = "a:1", peer = "a:2", kafka = "a:9" }, { id = 2, client = "b:1", peer = "b:2" }]"#;
    let told = |environment: &[(&str, &str)]| {
        let mut config = with_environment(&format!("[cluster]\n{list}"), environment).unwrap();
        assert!(config.derive_addresses("web").is_empty(), "nothing to warn of");
        config.listed_nodes().into_iter().map(|node| node.kafka).collect::<Vec<_>>()
    };
    assert_eq!(told(&[("WAYMARK_LISTEN_KAFKA", "0.0.0.0:9092")]), ["a:9", "b:9092"]);
    assert_eq!(told(&[]), ["a:9", ""]);
}

#[test]
fn nodes_on_one_host_that_list_no_kafka_address_share_one() {
    let list = r#"nodes = [{ id = 1, client = "a:1", peer = "a:2" }, { id = 2, client = "a:3", peer = "a:4" }]"#;
    let shared = |environment: &[(&str, &str)]| {
        let mut config = with_environment(&format!("[cluster]\n{list}"), environment).unwrap();
        config.derive_addresses("web");
        config.shared_kafka_address().map(str::to_owned)
    };
    assert_eq!(shared(&[("WAYMARK_LISTEN_KAFKA", "0.0.0.0:9092")]).unwrap(), "a:9092");
    assert_eq!(shared(&[]), None);
}

#[test]
fn a_node_tells_the_address_that_it_is_given_for_others() {
    let text = "[listen]\nclient = \"0.0.0.0:9\"\n[advertise]\nclient = \"shop.example:7001\"";
    let mut config = parse(text).unwrap();
    config.derive_addresses("web");
    assert_eq!(config.listed_nodes()[0].client, "shop.example:7001");
    let refused = complaint("[advertise]\nclient = \"0.0.0.0:7001\"");
    assert!(refused.contains("host:port of one host"), "{refused}");
    let list = r#"nodes = [{ id = 1, client = "a:1", peer = "a:2" }]"#;
    let refused = complaint(&format!("[cluster]\n{list}\n[advertise]\nclient = \"b:1\""));
    assert!(refused.contains("cluster.nodes says that this node is reached at a:1"), "{refused}");
    let kafka = "[listen]\nkafka = \"0.0.0.0:3\"\n[advertise]\nkafka = \"a:3\"";
    let refused = complaint(&format!("[cluster]\n{list}\n{kafka}"));
    assert!(refused.contains("add a kafka address to this node's entry"), "{refused}");
}

#[test]
fn only_a_node_that_is_set_up_for_peers_expects_them() {
    let expects = |text: &str| parse(text).unwrap().expects_peers();
    assert!(!expects("") && !expects("listen.peer = 'localhost:9'"));
    assert!(!expects("listen.client = '0.0.0.0:9'"));
    assert!(expects("listen.peer = '0.0.0.0:9'") && expects("advertise.peer = 'localhost:9'"));
}
