//! Tells the destination what the mirror does not copy, and how old its last cut is.

use tokio::time::Instant;
use waymark_client_core::ErrorCode;
use waymark_node_base::mutants;
use waymark_proto::mirror::MOST_FINDINGS;
use waymark_proto::v1 as wire;

use crate::context::Mirror;
use crate::error::{MirrorError, Result};
use crate::findings::{Finding, FindingKind, of_mirror};

/// The findings of the last report that the destination has, and its time.
pub(crate) type LastReport = Option<(Vec<Finding>, Instant)>;

/// Keeps as many of each kind as fit, and counts the rest.
fn fitting(all: &[Finding]) -> Vec<Finding> {
    let kinds = [FindingKind::Problem, FindingKind::Delay, FindingKind::Note];
    let most = MOST_FINDINGS / kinds.len() - 1;
    let of_kind = |kind| {
        let own = all.iter().filter(|finding| finding.kind() == kind);
        let more = own.clone().count().checked_sub(most).filter(|more| *more > 0);
        let more = more.map(|more| {
            of_mirror(kind, format_args!("{more} more: `waymark standby check` lists all"))
        });
        Vec::from_iter(own.take(most).cloned().chain(more))
    };
    kinds.into_iter().flat_map(of_kind).collect()
}

impl Mirror {
    /// Stores a report, unless the last one of a mirror without cuts still holds.
    pub(crate) async fn report(
        &self,
        last_cut: Option<Instant>,
        last: &mut LastReport,
    ) -> Result<()> {
        let mut findings = self.findings.all();
        for problem in self.source.quota_problems() {
            self.warn("source", &problem);
            findings.push(of_mirror(FindingKind::Problem, problem));
        }
        findings.retain(|finding| {
            finding.kind() != FindingKind::Delay || !mutants::planted!("stall-unreported")
        });
        let (findings, is_consistent) = (fitting(&findings), self.options.consistent_offsets);
        let is_known = |(known, at): &(Vec<Finding>, Instant)| {
            *known == findings && at.elapsed() < self.options.intervals.topics
        };
        if !is_consistent && last.as_ref().is_some_and(is_known) {
            return Ok(());
        }
        let Some(mirror_name) = self.reported_name().await? else { return Ok(()) };
        let report = wire::MirrorReport {
            mirror_name,
            source_cluster_id: self.source_cluster.clone(),
            is_consistent,
            cut_age_ms: last_cut
                .map(|began| i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX)),
            findings: findings.clone(),
        };
        match self.standby.report(self.term(), report).await {
            // A cluster that has not finished its upgrade keeps no reports.
            Err(error) if error.is(ErrorCode::Unsupported) && !is_consistent => {}
            outcome => outcome.map_err(MirrorError::from)?,
        }
        *last = Some((findings, Instant::now()));
        Ok(())
    }

    /// Returns the name that the mirror's topics have, which its file may no longer give it.
    async fn reported_name(&self) -> Result<Option<String>> {
        if self.catalog.is_some() {
            return Ok(Some(self.options.name.clone()));
        }
        let first = self.filled_topics().await?.into_iter().next();
        Ok(first.and_then(|topic| topic.source).map(|source| source.mirror_name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_notes_displace_no_problem_and_are_counted() {
        let mut all = vec![of_mirror(FindingKind::Note, "a note"); 100];
        all.push(of_mirror(FindingKind::Problem, "a problem"));
        let kept = fitting(&all);
        assert!(kept.len() <= MOST_FINDINGS && kept[0].text == "a problem");
        assert!(kept.last().unwrap().text.starts_with("88 more"));
    }
}
