//! `cert show`: describes certificates, and says why a node or a client would refuse them.

use std::path::Path;

use serde_json::{Value, json};
use waymark_node::env::{Clock as _, SystemClock};
use waymark_node::node::{Certificate, check_node_files};
use waymark_proto::printable::printable;
use waymark_proto::tls::{CertificateFlaw, read_key_pair};

use super::authority::Authority;
use super::files::{self, CA, CERTIFICATE, KEY};
use crate::commands::CommandFailure;

/// One certificate in a file.
#[derive(Debug)]
pub(super) struct Described {
    pub(super) file: String,
    pub(super) certificate: Certificate,
    pub(super) problem: Option<String>,
}

impl Described {
    fn kind(&self) -> &'static str {
        match self.certificate.named_nodes().next() {
            _ if self.certificate.is_ca => "CA",
            Some(_) => "node",
            None => "user",
        }
    }

    pub(super) fn json(&self) -> Value {
        let it = &self.certificate;
        json!({
            "file": self.file, "kind": self.kind(), "subject": it.subject, "issuer": it.issuer, "hosts": it.hosts,
            "expires": it.end(), "due": it.is_due(SystemClock.now_ms()), "problem": self.problem,
            "id": it.id.to_string(),
        })
    }

    pub(super) fn text(&self) -> String {
        let it = &self.certificate;
        let due = if it.is_due(SystemClock.now_ms()) { ", which is soon" } else { "" };
        let lines = [
            (self.kind(), it.subject.clone()),
            ("issuer", if it.is_ca { String::new() } else { it.issuer.clone() }),
            ("hosts", it.hosts.join(", ")),
            ("expires", format!("{}{due}", it.end())),
            ("id", if it.is_ca { String::new() } else { it.id.to_string() }),
            ("PROBLEM", self.problem.clone().unwrap_or_default()),
        ];
        let lines = lines.into_iter().filter(|(_, text)| !text.is_empty());
        lines.fold(self.file.clone(), |all, (what, text)| {
            format!("{all}\n  {what:<8} {}", printable(text))
        })
    }
}

fn of_flaw(flaw: CertificateFlaw) -> String {
    format!("the certificate {flaw}")
}

fn of_file(path: &Path) -> Result<Vec<Described>, CommandFailure> {
    let each = files::certificates(path)?.into_iter().map(|(certificate, _)| {
        let is_expired = certificate.not_after < SystemClock.now_ms() / 1_000;
        let problem = is_expired.then(|| "it has expired: run `waymark cert renew`".to_owned());
        let problem = problem.or(certificate.flaw.map(of_flaw));
        Described { file: path.display().to_string(), certificate, problem }
    });
    Ok(each.collect())
}

/// Describes the certificate of a node's or a user's folder, checked against its key and its CAs.
fn of_holder(folder: &Path) -> Result<Described, CommandFailure> {
    let (file, cas) = (folder.join(CERTIFICATE), files::certificates(&folder.join(CA))?);
    let mut chain = of_file(&file)?;
    let is_trusted =
        chain.iter().any(|it| cas.iter().any(|(ca, _)| ca.subject == it.certificate.issuer));
    let mut own = chain.swap_remove(0);
    let checked = match own.certificate.named_nodes().next() {
        Some((_, node)) => check_node_files(folder.display().to_string(), node),
        None => read_key_pair(&file, &folder.join(KEY)).map(drop),
    };
    let untrusted = (!is_trusted).then(|| "its issuer is not in ca.crt".to_owned());
    let of_ca = own.certificate.is_ca.then(|| of_flaw(CertificateFlaw::IsCa));
    let refusal = checked.err().map(|error| error.message().to_owned());
    own.problem = refusal.or(own.problem).or(of_ca).or(untrusted);
    Ok(own)
}

/// Describes a file, the folder of a node or a user, or the folder of a CA with all in it.
pub(super) fn describe(path: &Path) -> Result<Vec<Described>, CommandFailure> {
    if !path.is_dir() {
        return of_file(path);
    }
    let mut all = of_file(&path.join(CA))?;
    if path.join(CERTIFICATE).exists() {
        all.push(of_holder(path)?);
    } else {
        for holder in Authority::open(path)?.issued()? {
            all.push(of_holder(&holder.folder)?);
        }
    }
    Ok(all)
}
