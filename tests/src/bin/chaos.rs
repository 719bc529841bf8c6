//! Runs a cluster of real processes under real faults, and judges it. See `waymark_chaos`.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use waymark_chaos::{Chaos, ChaosFault, ChaosScenario};
use waymark_node_config::Size;

/// Bounds on the data written while a node is down: enough to interrupt its catch-up, and no more
/// than a disk holds.
const ARRIVING: (Size, Size) = (Size::mib(16), Size::gib(100));

/// Three real node processes, killed, stopped, cut off from each other and filled up while
/// producers and consumers work; then everything is read back and judged. It exits with 0 when
/// every promise held, 1 when one was broken, 3 when a node ended by itself or nothing was served
/// any more.
#[derive(Debug, Parser)]
struct ChaosArguments {
    /// How long harm is done, minutes; longer, if that is too short for each harm to be done once
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=1440))]
    minutes: u64,
    /// Another story instead: a node is away while so much arrives, and catches up though it is
    /// killed, and nodes that give it what it lacks are killed and stopped; 16 MiB to 100 GiB, of
    /// which a disk needs nearly four times as much
    #[arg(long, value_name = "SIZE", value_parser = arriving, conflicts_with = "minutes")]
    away: Option<Size>,
    /// These harms and no other, by name, in a run of their own
    #[arg(long, value_name = "HARM,…", value_delimiter = ',', conflicts_with = "away")]
    only: Vec<ChaosFault>,
    /// All harms but these
    #[arg(long, value_name = "HARM,…", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["away", "only", "references"])]
    except: Vec<ChaosFault>,
    /// Kafka's own clients work too: franz-go, java and librdkafka, or those named. Needs Go, a JDK
    /// with Maven, and Python 3 with venv
    #[arg(long, value_name = "LIBRARY,…", num_args = 0..=1, value_delimiter = ',')]
    #[arg(conflicts_with = "away")]
    kafka_clients: Option<Vec<String>>,
    /// A shop on the Python package works too. Needs Python 3 with venv
    #[arg(long, conflicts_with = "away")]
    python: bool,
    /// Nodes leave batches in journal files, and their references rot and are lost too; disks are
    /// filled only if --only asks for it
    #[arg(long, conflicts_with = "away")]
    references: bool,
    /// Decides which harm comes when, to whom and for how long; with --away, what is written
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The program of a node; without it, the release build of this source is made and taken
    #[arg(long)]
    waymark: Option<PathBuf>,
    /// On loopback, without namespaces: no link is cut, no disk filled
    #[arg(long)]
    shared: bool,
}

fn arriving(text: &str) -> Result<Size, String> {
    let (least, most) = ARRIVING;
    let size: Size = text.parse()?;
    let is_legal = (least..=most).contains(&size);
    is_legal.then_some(size).ok_or_else(|| format!("legal is {least} to {most}"))
}

fn main() -> ExitCode {
    let ChaosArguments {
        minutes,
        away,
        mut only,
        except,
        kafka_clients,
        python,
        references,
        seed,
        waymark,
        shared,
    } = ChaosArguments::parse();
    if !except.is_empty() {
        only = ChaosFault::ALL.into_iter().filter(|fault| !except.contains(fault)).collect();
    }
    let story = match away {
        Some(Size(bytes)) => ChaosScenario::Away(bytes),
        None => ChaosScenario::Faults {
            only,
            time: Duration::from_secs(60 * minutes),
            references,
            kafka_clients,
            python,
        },
    };
    Chaos { program: waymark, seed, story, shared }.run()
}
