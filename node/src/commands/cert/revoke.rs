//! `cert revoke|unrevoke|revoked`: the cluster's list of revoked certificates.

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};

use clap::{ArgMatches, Command, Subcommand};
use serde_json::{Value, json};
use waymark_client::cli::{EXIT_CODES, Exit, Failure, HostCommand};
use waymark_client::{AccessChanged, Admin, CertificateToRevoke, Error, ErrorCode};
use waymark_node::env::{Clock as _, SystemClock};
use waymark_proto::printable::printable;
use waymark_proto::suggested_command::SuggestedCommand;
use waymark_proto::tls::CertificateId;

use super::files::{self, CERTIFICATE};
use super::issue_log;

const PARENT: &str = "cert";
/// The last second that RFC 3339 can write.
const LAST_SECOND: i64 = 253_402_300_799;

type Report = Result<(Value, String), Failure>;

#[derive(Debug, Subcommand)]
pub(crate) enum RevocationCommand {
    /// Revoke a certificate, so that all nodes reject it and close its connections.
    #[command(after_help = EXIT_CODES)]
    Revoke {
        /// A PEM file, the directory of a node or a user, or a certificate id.
        #[arg(value_name = "CERTIFICATE")]
        certificate: String,
        /// Revoke the certificate even if this command or a running node uses it.
        #[arg(long)]
        force: bool,
    },
    /// Undo the revocation of a certificate.
    #[command(after_help = EXIT_CODES)]
    Unrevoke {
        /// A PEM file, the directory of a node or a user, or a certificate id.
        #[arg(value_name = "CERTIFICATE")]
        certificate: String,
    },
    /// List the revoked certificates.
    #[command(after_help = EXIT_CODES)]
    Revoked,
}

/// Gives these commands the options that all client commands share. The others call no node.
pub(in crate::commands) fn added_to(grammar: Command) -> Command {
    let with_options = |parent: Command, name: &&str| {
        parent.mut_subcommand(name, |command| HostCommand::with_shared_options(&command))
    };
    grammar.mut_subcommand(PARENT, |parent| {
        ["revoke", "unrevoke", "revoked"].iter().fold(parent, with_options)
    })
}

pub(in crate::commands) fn run(command: &RevocationCommand, matches: &ArgMatches) -> ExitCode {
    let matches = matches.subcommand_matches(PARENT).unwrap_or(matches);
    HostCommand::run(matches, async |host| match command {
        RevocationCommand::Revoke { certificate, force } => {
            Box::pin(revoke(certificate, *force, host)).await
        }
        RevocationCommand::Unrevoke { certificate } => Box::pin(unrevoke(certificate, host)).await,
        RevocationCommand::Revoked => Box::pin(list(host)).await,
    })
}

/// Reads an id, or the first certificate of a file or of a holder's folder.
fn named(text: &str) -> Result<CertificateToRevoke, Failure> {
    let unusable = |why: &dyn std::fmt::Display| HostCommand::unusable(format!("{text}: {why}"));
    let path = Path::new(text);
    match text.parse::<CertificateId>() {
        Ok(id) => return Ok(CertificateToRevoke::new(id.to_string())),
        Err(rule) if !path.exists() => return Err(unusable(&format!("no such file, and {rule}"))),
        Err(_) => {}
    }
    let file = if path.is_dir() { path.join(CERTIFICATE) } else { path.to_owned() };
    let all = files::certificates(&file).map_err(|failure| HostCommand::unusable(failure.0));
    let (certificate, _) = all?.swap_remove(0);
    if certificate.is_ca {
        return Err(unusable(
            &"this is a CA certificate: replace it with `waymark cert rotate` instead",
        ));
    }
    let mut named = CertificateToRevoke::new(certificate.id.to_string());
    named.expires_ms = Some(certificate.not_after.saturating_mul(1_000));
    named.subject = certificate.subject;
    Ok(named)
}

fn refused(error: &Error) -> Failure {
    if error.is(ErrorCode::Unsupported) {
        let why = "this cluster cannot revoke certificates yet: upgrade every node, and run \
            `waymark cluster upgrade --finish`";
        return HostCommand::failure(Exit::Refused, why.to_owned());
    }
    error.into()
}

fn report(id: &str, changed: &AccessChanged, text: String) -> (Value, String) {
    let nodes = &changed.unconfirmed_nodes;
    if !nodes.is_empty() {
        let listed: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        print_note!(
            "The change is stored, but these nodes have not confirmed it: {}. A node that is down \
             applies the change before it serves clients again. A node that is running but \
             unreachable keeps its old revocation list, so stop it.",
            listed.join(", ")
        );
    }
    (json!({ "id": id, "unconfirmed_nodes": nodes }), text)
}

async fn revoke(given: &str, force: bool, host: &HostCommand) -> Report {
    let mut certificate = named(given)?;
    certificate.force = force;
    let (id, subject) = (certificate.id.clone(), printable(&certificate.subject));
    let text = if subject.is_empty() {
        format!(
            "revoked certificate {id}; the cluster cannot check that this id exists, so make sure \
             that it is not mistyped"
        )
    } else {
        format!("revoked certificate {id} of {subject}")
    };
    let is_shut_out = |error: &Error| {
        error.is(ErrorCode::Unauthenticated) && error.to_string().contains(" is revoked")
    };
    let (admin, holder) = (host.connect().await?.admin(), certificate.subject.clone());
    match admin.revoke_certificate(certificate).await {
        Ok(changed) => {
            warn_of_other_certificates(Path::new(given), &id, &holder, &admin).await;
            Ok(report(&id, &changed, text))
        }
        // The nodes took the command's certificate a moment ago, and cut the answer off with it.
        Err(error) if force && is_shut_out(&error) => {
            print_note!(
                "The nodes now reject this command's own certificate, so the command cannot check \
                 which nodes have confirmed the change."
            );
            Ok((json!({ "id": id, "unconfirmed_nodes": null }), text))
        }
        Err(error) => Err(refused(&error)),
    }
}

/// A renewal overwrites the files in the CA's directory, so the lost ones may be older.
async fn warn_of_other_certificates(given: &Path, revoked_id: &str, subject: &str, admin: &Admin) {
    let Ok(path) = given.canonicalize() else { return };
    let Some(ca_folder) = path.ancestors().nth(if path.is_dir() { 1 } else { 2 }) else { return };
    let mut issued = issue_log::unexpired(ca_folder, subject, &time_text(SystemClock.now_ms()));
    issued.retain(|id| id != revoked_id);
    if issued.is_empty() {
        return;
    }
    let revoked = admin.list_revoked_certificates().await.unwrap_or_default();
    for id in issued.iter().filter(|id| revoked.iter().all(|revoked| revoked.id != **id)) {
        print_note!(
            "Another certificate of {} has not expired. If it should not be accepted either, run: {}",
            printable(subject),
            SuggestedCommand::new("cert revoke").operand(id)
        );
    }
}

async fn unrevoke(given: &str, host: &HostCommand) -> Report {
    let (id, admin) = (named(given)?.id, host.connect().await?.admin());
    let all = admin.list_revoked_certificates().await.map_err(|error| refused(&error))?;
    if all.iter().all(|revoked| revoked.id != id) {
        let list = SuggestedCommand::new("cert revoked");
        let why =
            format!("certificate {id} is not revoked; list the revoked certificates with: {list}");
        return Err(HostCommand::failure(Exit::Refused, why));
    }
    let changed = admin.unrevoke_certificate(&id).await.map_err(|error| refused(&error))?;
    Ok(report(&id, &changed, format!("certificate {id} is no longer revoked")))
}

fn time_text(unix_ms: i64) -> String {
    let seconds = (unix_ms / 1_000).clamp(0, LAST_SECOND).cast_unsigned();
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds)).to_string()
}

async fn list(host: &HostCommand) -> Report {
    let listed = host.connect().await?.admin().list_revoked_certificates().await;
    let mut all = listed.map_err(|error| refused(&error))?;
    all.sort_by_key(|revoked| revoked.revoked_ms);
    let rows = all.iter().map(|revoked| {
        let subject = Some(revoked.subject.clone()).filter(|subject| !subject.is_empty());
        let cells =
            [subject, Some(time_text(revoked.revoked_ms)), revoked.expires_ms.map(time_text)];
        let cells = cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
        [revoked.id.clone()].into_iter().chain(cells).collect()
    });
    let text = if all.is_empty() {
        "no certificate is revoked".to_owned()
    } else {
        HostCommand::table(&["id", "subject", "revoked", "expires"], rows.collect())
    };
    Ok((json!({ "certificates": all }), text))
}
