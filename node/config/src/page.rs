//! Renders all settings with their defaults, descriptions and allowed ranges. A test keeps
//! `deploy/node.toml` identical to this output.

use std::fmt::Write;

use super::{ClusterSection, Config, ListenSection, Setting};
use crate::section::Section;

const OPENING: &str = "\
# Every setting of a Waymark node at its default. A file needs only the settings that differ.
# Sizes are written \"64 MiB\", times \"500 ms\", \"30 s\" or \"5 min\". The environment overrides the file: WAYMARK_JOURNAL_FILE_BYTES
# stands for file_bytes in [journal].
";

const NODES: &str = "\
# In place of seeds: the nodes that form the cluster, in the same order everywhere. Further nodes join without a change here.
# `client` and `peer` are how clients and the other nodes reach a node; `kafka` is the address for Kafka clients, by default
# with this node's Kafka port. The replicas of a shard go to different racks where they can.
# Without a list and without seeds the node is a cluster of its own. For three nodes:
#
# [[cluster.nodes]]
# id = 1
# rack = \"a\"
# client = \"waymark-1:7001\"
# peer = \"waymark-1:7101\"
#
# and the same for nodes 2 and 3.
nodes = []
";

const KAFKA_LISTENERS: &str = "\
# Further listeners for Kafka clients. `advertise` gives each node's address, by default its client host with this port.
# `mechanisms` lists the SASL mechanisms: by default SCRAM, and over TLS also PLAIN and OAUTHBEARER.
#
# [[listen.kafka_listeners]]
# name = \"external\"
# address = \"0.0.0.0:9094\"
# protocol = \"SASL_SSL\"
# advertise = { 1 = \"k1.example:9094\", 2 = \"k2.example:9094\", 3 = \"k3.example:9094\" }
";

/// Returns the text of `deploy/node.toml`.
#[must_use]
pub fn commented_defaults() -> String {
    let mut page = OPENING.to_owned();
    for (name, about, settings) in Config::chapters() {
        page.push('\n');
        comment(&mut page, about);
        // Writing to a String cannot fail.
        let _ = writeln!(page, "[{name}]");
        for setting in settings {
            page.push('\n');
            comment(&mut page, setting.about);
            let Setting { key, legal, default, .. } = setting;
            let _ = writeln!(page, "# Legal: {legal}.\n{key} = {default}");
        }
        if name == ClusterSection::NAME {
            page.push('\n');
            page.push_str(NODES);
        } else if name == ListenSection::NAME {
            page.push('\n');
            page.push_str(KAFKA_LISTENERS);
        }
    }
    page
}

fn comment(page: &mut String, lines: &[&str]) {
    for line in lines {
        let _ = writeln!(page, "#{line}");
    }
}
