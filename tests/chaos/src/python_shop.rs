//! Runs `tests/packages/shop.py` on the Python package during a chaos run, and judges what it has
//! printed beside what the topics hold.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::time::sleep;
use waymark_harness::oracle::Violation;

use super::cluster::ChaosCluster;
use super::operations::insist;
use super::runner::{in_time, output_of};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// What the shop does with each order that it has published.
const STEPS: [&str; 3] = ["billed", "shipped", "invoiced"];
/// The shop's publishers, each of which prints `finished` at its end.
const CUSTOMERS: usize = 3;
const PREPARATIONS: [&str; 3] = [
    "topic create orders invoices -p 3 --if-not-exists",
    "group alter shipping --set share.auto.offset.reset=earliest",
    // A lock that a killed node's worker held then ends soon.
    "group alter shipping --set share.record.lock.duration.ms=15000",
];

/// How often each order occurs.
type OrderCounts = BTreeMap<String, usize>;

/// Installs grpcio, and returns the interpreter that has it. Only the first call needs the network.
pub(super) fn install_python() -> io::Result<PathBuf> {
    let mut installer = Command::new(Path::new(ROOT).join("tests/libraries/install.sh"));
    let installed = installer.arg("grpcio").stderr(Stdio::inherit()).output()?;
    if !installed.status.success() {
        return Err(io::Error::other("grpcio cannot be installed: it needs Python 3 with venv"));
    }
    Ok(Path::new(String::from_utf8_lossy(&installed.stdout).trim()).join("bin/python"))
}

/// The running shop.
#[derive(Debug)]
pub(super) struct PythonShop {
    process: Child,
    printed: PathBuf,
}

/// The orders of each step that the shop has printed.
#[derive(Debug, Default)]
struct ShopReport(BTreeMap<String, OrderCounts>);

impl PythonShop {
    /// Starts the shop, and waits until it has done each step.
    pub(super) async fn start(cluster: &ChaosCluster, python: &Path) -> io::Result<Self> {
        for command in PREPARATIONS {
            insist(cluster, command).await?;
        }
        let printed = cluster.folder.join("shop.out");
        let process = Command::new(python)
            .arg(Path::new(ROOT).join("tests/packages/shop.py"))
            .env("PYTHONPATH", Path::new(ROOT).join("client/python"))
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("WAYMARK_BOOTSTRAP", cluster.bootstrap().join(","))
            .env_remove("WAYMARK_PROFILE")
            .stdin(Stdio::piped())
            .stdout(File::create(&printed)?)
            .stderr(File::create(cluster.folder.join("shop.log"))?)
            .spawn()?;
        let shop = Self { process, printed };
        let works = |report: &ShopReport| STEPS.iter().all(|step| !report.of(step).is_empty());
        shop.report_once("the Python shop does not begin", works).await?;
        Ok(shop)
    }

    /// Waits for a report that is as wanted. A call that has failed for good ends the run.
    async fn report_once(
        &self,
        otherwise: &str,
        is_wanted: impl Fn(&ShopReport) -> bool,
    ) -> io::Result<ShopReport> {
        in_time(otherwise, async {
            loop {
                let report = ShopReport::parse(&fs::read_to_string(&self.printed)?);
                if let Some(error) = report.of("failed").keys().next() {
                    return Err(io::Error::other(format!("the Python shop has failed: {error}")));
                }
                if is_wanted(&report) {
                    return Ok(report);
                }
                sleep(POLL_INTERVAL).await;
            }
        })
        .await?
    }

    /// Ends the publishing, lets the shop finish its orders, and returns a summary and a verdict.
    pub(super) async fn finish(
        mut self,
        cluster: &ChaosCluster,
    ) -> io::Result<(String, Vec<Violation>)> {
        self.process.stdin.as_mut().map(|input| input.write_all(b"\n")).transpose()?;
        let report =
            self.report_once("the Python shop misses an order", ShopReport::is_done).await?;
        let mut stored = Vec::new();
        for topic in ["orders", "invoices"] {
            let values = output_of(cluster, &["consume", topic, "--exit-at-end"]).await?;
            stored.push((topic, counted(values.map_err(io::Error::other)?.lines())));
        }
        let repeats = |step| report.of(step).values().map(|times| times - 1).sum::<usize>();
        let summary = format!(
            "the Python package published {} orders; its group got {} again, and its queue {}",
            report.of("published").len(),
            repeats("billed"),
            repeats("shipped")
        );
        Ok((summary, report.judge(&stored)))
    }
}

impl Drop for PythonShop {
    fn drop(&mut self) {
        let _or_it_has_ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

fn counted<'a>(orders: impl IntoIterator<Item = &'a str>) -> OrderCounts {
    let mut counts = OrderCounts::new();
    orders.into_iter().for_each(|order| *counts.entry(order.to_owned()).or_default() += 1);
    counts
}

impl ShopReport {
    fn parse(printed: &str) -> Self {
        let whole_lines = printed.rsplit_once('\n').map_or("", |(whole, _)| whole);
        let mut report = Self::default();
        for (step, order) in whole_lines.lines().filter_map(|line| line.split_once(' ')) {
            *report.0.entry(step.to_owned()).or_default().entry(order.to_owned()).or_default() += 1;
        }
        report
    }

    fn of(&self, step: &str) -> &OrderCounts {
        const NONE: &OrderCounts = &OrderCounts::new();
        self.0.get(step).unwrap_or(NONE)
    }

    fn is_done(&self) -> bool {
        let has_all =
            |step| self.of("published").keys().all(|order| self.of(step).contains_key(order));
        self.of("finished").len() == CUSTOMERS && STEPS.into_iter().all(has_all)
    }

    /// Each published order is stored and invoiced once, and no job is confirmed twice.
    fn judge(&self, stored: &[(&str, OrderCounts)]) -> Vec<Violation> {
        let published = self.of("published");
        let mut violations = Vec::new();
        let mut note = |id, order: Option<&String>, what: &str| {
            let evidence = order.map(|order| format!("the Python shop's order {order} {what}"));
            violations.extend(evidence.map(|evidence| Violation { id, evidence }));
        };
        for (topic, orders) in stored {
            let lost = published.keys().find(|order| !orders.contains_key(*order));
            note("G1", lost, &format!("is missing in {topic}"));
            let surplus = orders.iter().find(|(order, times)| published.get(*order) != Some(times));
            note("G3", surplus.map(|(order, _)| order), &format!("is in {topic} too often"));
        }
        let twice = self.of("confirmed").iter().find(|(_, times)| **times > 1);
        note("G12", twice.map(|(order, _)| order), "was confirmed twice as a job");
        violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_or_doubled_order_and_a_second_confirmation_are_found() {
        let judged = |printed: &str, stored: &[&str]| {
            let report = ShopReport::parse(&format!("published a\npublished b\n{printed}"));
            let violations = report.judge(&[("orders", counted(stored.iter().copied()))]);
            Vec::from_iter(violations.into_iter().map(|violation| violation.id))
        };
        assert!(judged("confirmed a\nconfirmed a", &["b", "a"]).is_empty(), "a line is unfinished");
        assert_eq!(judged("", &["a"]), ["G1"]);
        assert_eq!(judged("", &["a", "b", "b"]), ["G3"]);
        assert_eq!(judged("confirmed a\nconfirmed a\n", &["a", "b"]), ["G12"]);
    }
}
