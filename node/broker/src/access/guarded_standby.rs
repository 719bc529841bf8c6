//! The rights that a pair needs, and what its standby and its fenced cluster refuse. Whoever copies
//! a catalog reads or writes every right, so only a super user may.

use std::collections::BTreeSet;

use tokio::time::Instant;
use waymark_macros::boxed;
use waymark_node_config::{AuthMode, AuthSection};
use waymark_node_state::groups::Actor;
use waymark_node_state::mirror::ImportOffsets;
use waymark_proto::failure::{Failure, FailureCode, Result};
use waymark_proto::ids::{NodeId, TopicId, TopicPartition};
use waymark_proto::mirror::MirrorFindingKind;
use waymark_proto::mirror_words::{EXCLUDED_COPY, LOST_START};
use waymark_proto::printable::printable;
use waymark_proto::tls::CertificateId;

use super::Operation::{Alter, Describe};
use super::{Guard, Resource, USER, is_super_user};
use crate::admin::{NamedTopic, Topic};
use crate::mirror::advice_for_a_standby;
use crate::refusal::{failure, of_mirror};
use crate::standby::{
    CatalogImport, CatalogPage, CopiedRow, MirrorFinding, MirrorReport, PairChange, PairRole,
    PairView, Standby, TopicNameState,
};

/// Words a change for the history.
fn change_text(change: &PairChange, name_of: impl Fn(TopicId) -> String) -> String {
    match change {
        PairChange::BecomeMain(peer) => {
            format!("pair the cluster with its standby {:?}", peer.name)
        }
        PairChange::BecomeStandby { peer, deleted, .. } => format!(
            "become the standby of {:?}, and delete {} diverged topics",
            peer.name,
            deleted.len()
        ),
        PairChange::FailOver { .. } => "promote the standby by a failover".to_owned(),
        PairChange::TakeOver => "promote the standby by a switch".to_owned(),
        PairChange::Fence => "fence the cluster".to_owned(),
        PairChange::RaiseTerm => "cancel the switch to this standby".to_owned(),
        PairChange::LiftFence => "lift the fence of the cluster".to_owned(),
        PairChange::Unpair => "unpair the cluster".to_owned(),
        PairChange::RestoreSchema(schema) => {
            format!("restore schema {} in subject {:?}", schema.id, schema.subject)
        }
        PairChange::ConfirmErasure(topic, _) | PairChange::NoteErasure(topic) => {
            format!("confirm an erasure in topic {topic}")
        }
        PairChange::DeleteCopy { topic, .. } => {
            format!("delete topic {}, as the primary has", name_of(*topic))
        }
        PairChange::Import(_) | PairChange::Report(_) => "copy from the primary".to_owned(),
    }
}

fn is_problem(finding: &MirrorFinding) -> bool {
    finding.kind == MirrorFindingKind::Problem as i32
}

/// Turns a group's problem into one of its topic, which does not reveal the group.
fn withhold_group(finding: &mut MirrorFinding) {
    finding.group.clear();
    finding.text = format!(
        "topic {}: the mirror cannot copy the offsets of a group that you lack permission to \
         describe. The mirror's log shows the group and the cause",
        finding.topic
    );
}

/// Takes out the revocations of these certificates, and returns a sentence for each.
fn omit_revocations(import: &mut CatalogImport, in_use: &BTreeSet<CertificateId>) -> Vec<String> {
    let is_omitted =
        |key: &[u8]| CopiedRow::revoked_certificate(key).filter(|id| in_use.contains(id));
    let omitted = import.changes.extract_if(.., |(key, _)| is_omitted(key).is_some());
    let sentences = omitted.filter_map(|(key, _)| is_omitted(&key)).map(|id| {
        format!(
            "the primary cluster has revoked certificate {id}, but the mirror or a standby node \
             still uses it, so it is not revoked on the standby: replace the certificate"
        )
    });
    sentences.collect()
}

#[allow(clippy::missing_errors_doc, reason = "standby.proto names the failures of each call")]
impl Guard {
    /// Returns why the cluster takes no changes from clients, if it is a standby or fenced.
    pub(super) fn role_refusal(&self) -> Option<Failure> {
        self.parts().store.pair_role()?.refusal().map(of_mirror)
    }

    /// Refuses a change of records, groups or offsets at a standby or a fenced cluster.
    pub(super) fn check_main(&self) -> Result<()> {
        self.role_refusal().map_or(Ok(()), Err)
    }

    /// The password of a super user is each cluster's own.
    pub(super) fn check_password_change(&self, user: &str) -> Result<()> {
        let is_local = is_super_user(self.control.settings(), &format!("{USER}{user}"));
        if is_local { Ok(()) } else { self.check_main() }
    }

    /// A standby deletes only a topic that only a new copy mends.
    pub(super) async fn check_deletion(&self, topic: &NamedTopic, deadline: Instant) -> Result<()> {
        if self.parts().store.pair_role() != Some(PairRole::Standby) {
            return Ok(());
        }
        let admin = &self.parts().admin;
        let Topic { id, name, .. } = admin.topic(topic).await?;
        let described = admin.describe_mirrors(Some(vec![id]), deadline).await?;
        let mut partitions = described.iter().flat_map(|topic| &topic.partitions);
        let has_ended = partitions.any(|one| advice_for_a_standby("", one).is_some());
        let is_own = admin.topic_mirror(id).is_none_or(|mirror| mirror.is_promoted);
        if has_ended || is_own {
            return Ok(());
        }
        // Only the mirror knows that a copy starts above its source, or is no longer selected.
        let reports = self.standby(None)?.describe(deadline).await?.reports;
        let mut findings = reports.iter().flat_map(|report| &report.findings);
        let is_incomplete = findings.any(|finding| {
            let has_ended = [LOST_START, EXCLUDED_COPY].iter().any(|it| finding.text.contains(it));
            finding.topic == name && finding.group.is_empty() && has_ended
        });
        // The usual refusal points to the primary, where this would delete the live topic.
        let why = "this cluster is a standby, which deletes a copy only after the mirror has \
                   reported that the copy cannot continue. If `waymark standby check` advises this \
                   deletion, start `waymark mirror run`, and try again here, not on the primary";
        if is_incomplete { Ok(()) } else { Err(failure(FailureCode::PolicyViolation, why)) }
    }

    fn standby(&self, change: Option<&str>) -> Result<Standby> {
        let standby = self.parts().store.standby(change.map(|change| self.record(change)));
        standby.ok_or_else(|| {
            failure(FailureCode::Unsupported, "this node does not support standby pairs")
        })
    }

    /// Refuses all but super users, even where the ACLs are only reported.
    pub(super) fn check_super_user(&self) -> Result<()> {
        if self.is_exempt {
            return Ok(());
        }
        let principal = printable(self.caller.login.principal());
        let why = format!(
            "{principal} may not change a standby pair or copy its data: add it to auth.super_users"
        );
        self.control.audit.denied(&self.caller, Resource::CLUSTER.name, &why, true);
        Err(failure(FailureCode::PermissionDenied, why))
    }

    /// Returns the role and the reports, without what the caller may not describe.
    #[boxed]
    pub async fn describe_pair(&self, deadline: Instant) -> Result<PairView> {
        let standby = self.standby(None)?;
        let mut view = standby.describe(deadline).await?;
        let may_describe = |resource: Resource<'_>| self.may(Describe, resource) == Ok(true);
        let is_operator = may_describe(Resource::OPERATIONS);
        let is_shown = |topic: &String| may_describe(Resource::topic(topic));
        view.pending_erasures.retain(|(topic, _)| is_shown(topic));
        view.last_erasures.retain(|topic, _| is_shown(topic));
        if let Some(facts) = view.state.membership.as_mut().and_then(|own| own.failover.as_mut()) {
            facts.copied_ends.retain(|(topic, _)| is_shown(topic));
            facts.confirmed_erasures.retain(|topic, _| is_shown(topic));
        }
        if !is_operator {
            view.reports.retain(|report| {
                standby.topics_of(report).is_ok_and(|all| all.iter().any(is_shown))
            });
        }
        for report in &mut view.reports {
            // The mirror's own user must not see a clean status after it has lost a group.
            for finding in report.findings.iter_mut().filter(|finding| is_problem(finding)) {
                let MirrorFinding { topic, group, .. } = &*finding;
                if !topic.is_empty()
                    && !group.is_empty()
                    && !may_describe(Resource::group(group))
                    && self.may(Alter, Resource::topic(topic)) == Ok(true)
                {
                    withhold_group(finding);
                }
            }
            report.findings.retain(|MirrorFinding { topic, group, .. }| {
                (topic.is_empty() || is_shown(topic))
                    && (group.is_empty() || may_describe(Resource::group(group)))
                    && (is_operator || !topic.is_empty() || !group.is_empty())
            });
        }
        Ok(view)
    }

    /// Looks up topic names in the newest catalog. Only for a super user is a missing topic not
    /// possibly a hidden one.
    #[boxed]
    pub async fn look_up_topic_names(
        &self,
        names: Vec<String>,
        deadline: Instant,
    ) -> Result<Vec<TopicNameState>> {
        self.check_super_user()?;
        self.standby(None)?.look_up_names(names, deadline).await
    }

    /// Changes the pair, and returns the running nodes that may not know of that yet.
    #[boxed]
    pub async fn change_pair(
        &self,
        term: u64,
        mut change: PairChange,
        deadline: Instant,
    ) -> Result<Vec<NodeId>> {
        self.check_super_user()?;
        if let PairChange::RestoreSchema(schema) = &mut change {
            schema.author = self.caller.login.principal().to_string();
        }
        let what = change_text(&change, |topic| self.name_of(topic));
        let standby = self.standby(Some(&what))?;
        self.logging(&what, standby.change(term, change, deadline)).await?;
        Ok(standby.announce(deadline).await)
    }

    /// Returns a page of the catalog, with the section `[auth]`. `has_tls` is of the connection.
    #[boxed]
    pub async fn export_catalog(
        &self,
        version: &str,
        after_key: &[u8],
        has_tls: bool,
        deadline: Instant,
    ) -> Result<(CatalogPage, AuthSection)> {
        self.check_super_user()?;
        let settings = self.control.settings();
        if settings.mode != AuthMode::Open && !has_tls {
            let why = "the catalog contains password keys, so it is only sent over TLS: set \
                       security.protocol to SSL or SASL_SSL";
            return Err(failure(FailureCode::PolicyViolation, why));
        }
        Ok((self.standby(None)?.export(version, after_key, deadline).await?, settings.clone()))
    }

    /// Imports a part of the main cluster's catalog. Returns a sentence for each revocation that is
    /// left out, because a node uses the certificate, or it is `own`, that of the connection.
    #[boxed]
    pub async fn import_catalog(
        &self,
        term: u64,
        mut import: CatalogImport,
        summary: &str,
        own: Option<CertificateId>,
        deadline: Instant,
    ) -> Result<Vec<String>> {
        self.check_super_user()?;
        let mut in_use = BTreeSet::from_iter(own);
        let revoked =
            import.changes.iter().filter_map(|(key, _)| CopiedRow::revoked_certificate(key));
        for id in Vec::from_iter(revoked) {
            let nodes = self.parts().store.nodes_presenting(id).await;
            in_use.extend((!nodes.is_empty()).then_some(id));
        }
        let omissions = omit_revocations(&mut import, &in_use);
        let what = format!("copy the catalog of the primary: {summary}");
        let is_logged = import.is_last && !summary.is_empty();
        let standby = self.standby(Some(&what))?;
        let change = standby.change(term, PairChange::Import(import), deadline);
        if is_logged {
            self.logging(&what, change).await?
        } else {
            change.await?
        };
        Ok(omissions)
    }

    /// Returns, for each of the ascending offsets, a time by which it had been appended.
    #[boxed]
    pub async fn append_times(&self, at: TopicPartition, offsets: &[i64]) -> Result<Vec<i64>> {
        self.check_super_user()?;
        self.standby(None)?.append_times(at, offsets).await
    }

    /// Stores a mirror's report, whose last cut has this age.
    #[boxed]
    pub async fn report_mirror(
        &self,
        term: u64,
        mut report: MirrorReport,
        cut_age_ms: Option<i64>,
        deadline: Instant,
    ) -> Result<()> {
        let standby = self.standby(None)?;
        if self.parts().store.pair_role().is_some() {
            self.check_super_user()?;
        } else {
            let unknown = || failure(FailureCode::TopicNotFound, "no topic belongs to this mirror");
            let topics = standby.topics_of(&report)?;
            let own = topics.iter().find(|name| self.may(Alter, Resource::topic(name)) == Ok(true));
            self.check_hiding(Alter, own.or(topics.first()).ok_or_else(unknown)?)?;
        }
        report.cut_ms = cut_age_ms.map(|age_ms| self.parts().clock.now_ms().saturating_sub(age_ms));
        standby.change(term, PairChange::Report(report), deadline).await
    }

    /// Imports the start offsets of a share group, and returns for each whether it was taken.
    #[boxed]
    pub async fn import_start_offsets(
        &self,
        import: ImportOffsets,
        deadline: Instant,
    ) -> Result<Vec<bool>> {
        let moves = self.check_offset_import(&import).await?;
        let standby = self.standby(None)?;
        let is_stored = |stored: &Vec<bool>, position: usize| stored.get(position) == Some(&true);
        self.auditing_moves(moves, standby.import_starts(import, deadline), is_stored).await
    }

    /// In a pair, the ACLs are those of the main cluster's programs, which must not import.
    pub(super) fn check_importer(&self) -> Result<()> {
        self.parts().store.pair_role().map_or(Ok(()), |_| self.check_super_user())
    }

    /// Deletes these offsets of a standby's group, or else the group.
    #[boxed]
    pub async fn delete_copied_offsets(
        &self,
        term: u64,
        group: &str,
        partitions: Vec<TopicPartition>,
        actor: Actor,
        deadline: Instant,
    ) -> Result<()> {
        self.check_super_user()?;
        self.standby(None)?.check_standby(term, deadline).await?;
        let deleted = match partitions.is_empty() {
            true => self.parts().groups.delete(group, actor, deadline),
            false => self.parts().admin.delete_offsets(group, Some(partitions), actor, deadline),
        };
        self.auditing(&format!("delete offsets of group {group:?}, as the primary has"), deleted)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_revokes_no_certificate_that_the_mirror_or_a_node_uses() {
        let own = CertificateId::default();
        let key = [&[36], own.as_bytes()].concat();
        let changes = vec![(vec![16], None), (key.clone(), Some(Vec::new()))];
        let mut import = CatalogImport { changes, ..CatalogImport::default() };
        assert!(omit_revocations(&mut import, &BTreeSet::new()).is_empty());
        assert!(
            omit_revocations(&mut import, &[own].into()).len() == 1 && import.changes.len() == 1,
            "only the revocation is omitted"
        );
    }
}
