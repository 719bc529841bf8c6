//! Keeps log filters from earlier releases working by mapping old module names to current ones.
//! Never decides what is logged.

/// Renamed or moved modules, as pairs of old and current path. A split module has several pairs.
const RENAMED: [(&str, &str); 41] = [
    ("waymark_node::consensus::acked", "waymark_node::consensus::replica::ack_trace"),
    ("waymark_node::consensus::balancer", "waymark_node::consensus::supervisor"),
    ("waymark_node::consensus::birth", "waymark_node::consensus::bootstrap::shard_init"),
    ("waymark_node::consensus::checkpointer", "waymark_node::consensus::replica::checkpointer"),
    ("waymark_node::consensus::comeback", "waymark_node::consensus::repair::lost_disk"),
    ("waymark_node::consensus::formation", "waymark_node::consensus::bootstrap::formation"),
    ("waymark_node::consensus::host", "waymark_node::consensus::supervisor::peer_handler"),
    ("waymark_node::consensus::keeper", "waymark_node::consensus::bootstrap::catalog_bootstrap"),
    ("waymark_node::consensus::leadership", "waymark_node::consensus::replica::leadership"),
    ("waymark_node::consensus::log", "waymark_node::consensus::raft::log"),
    ("waymark_node::consensus::log_mend", "waymark_node::consensus::repair::log_repair"),
    ("waymark_node::consensus::machine", "waymark_node::consensus::raft::state_machine"),
    ("waymark_node::consensus::member", "waymark_node::consensus::node"),
    ("waymark_node::consensus::opening", "waymark_node::consensus::replica::open_retry"),
    ("waymark_node::consensus::positions", "waymark_node::consensus::status::offset_positions"),
    ("waymark_node::consensus::recovery", "waymark_node::consensus::repair::recovery"),
    ("waymark_node::consensus::replacer", "waymark_node::consensus::repair::replica_replacement"),
    ("waymark_node::consensus::restore", "waymark_node::consensus::repair::checkpoint_restore"),
    ("waymark_node::consensus::room", "waymark_node::consensus::supervisor::disk_monitor"),
    ("waymark_node::consensus::runner", "waymark_node::consensus::supervisor"),
    ("waymark_node::consensus::transfer", "waymark_node::consensus::replica::leader_transfer"),
    ("waymark_node::consensus::upgrade", "waymark_node::consensus::bootstrap::upgrade"),
    ("waymark_node::consensus::network::door", "waymark_node::consensus::network::raft_rpc"),
    ("waymark_node::consensus::shard", "waymark_node::consensus::replica"),
    ("waymark_node::broker::retention", "waymark_node::broker::retention"),
    ("waymark_node::broker::retention", "waymark_node::broker::idle_producers"),
    ("waymark_node::broker::holds", "waymark_node::broker::retention_holds"),
    ("waymark_node::broker::groups::keeper", "waymark_node::broker::groups"),
    ("waymark_node::broker::groups::expiry", "waymark_node::broker::groups::offset_expiration"),
    ("waymark_node::node::running", "waymark_node::node::running_node"),
    ("waymark_node::api::edge", "waymark_node::api::middleware"),
    ("waymark_node::api::relay", "waymark_node::api::forwarding"),
    ("waymark_node::api::spread", "waymark_node::api::fan_out"),
    ("waymark_node::storage::journal::lost", "waymark_node::storage::journal::damage"),
    ("waymark_node::storage::segment::checkpoint", "waymark_node::storage::segment"),
    ("waymark_node::storage::segment::refer", "waymark_node::storage::segment::journal_bodies"),
    ("waymark_node::storage::segment::retire", "waymark_node::storage::segment::removal"),
    ("waymark_node::reached", "waymark_node::coverage_marks"),
    ("waymark_client::refusal", "waymark_client::server_error"),
    ("waymark_client::producer::lane", "waymark_client::producer::sequencer"),
    (
        "waymark_client::consumer::membership::hooks",
        "waymark_client::consumer::membership::listener_queue",
    ),
];

/// Rewrites a filter to use the current module names.
pub(super) fn with_present_names(filter: &str) -> String {
    filter.split(',').map(present_name).collect::<Vec<_>>().join(",")
}

fn present_name(directive: &str) -> String {
    let end = directive.find(['=', '[']).unwrap_or(directive.len());
    let (target, rest) = directive.split_at(end);
    let target = target.trim();
    let renamed = RENAMED.iter().filter_map(|(then, now)| {
        let inside = target.strip_prefix(then)?;
        (inside.is_empty() || inside.starts_with("::")).then(|| format!("{now}{inside}{rest}"))
    });
    let renamed: Vec<String> = renamed.collect();
    if renamed.is_empty() { directive.to_owned() } else { renamed.join(",") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_of_an_earlier_release_names_the_same_lines() {
        let filter = "info,waymark_node::consensus::runner=debug, waymark_node::broker::groups::keeper=trace,openraft=error";
        let today = "info,waymark_node::consensus::supervisor=debug,waymark_node::broker::groups=trace,openraft=error";
        assert_eq!(with_present_names(filter), today);
    }

    #[test]
    fn a_filter_of_a_split_module_names_all_its_parts() {
        assert_eq!(
            with_present_names("waymark_node::broker::retention=debug"),
            "waymark_node::broker::retention=debug,waymark_node::broker::idle_producers=debug"
        );
    }

    #[test]
    fn what_only_begins_like_an_old_name_stays() {
        let filter = "waymark_node::consensus::repairs=debug,waymark_node::consensus=info";
        assert_eq!(with_present_names(filter), filter);
    }
}
