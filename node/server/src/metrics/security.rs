//! Metrics of certificates, logins, ACLs and quotas.

use std::fmt;

use super::family::{Family, MetricsPage, counter, gauge};
use super::scrape::Scrape;

static EXPIRY: Family = gauge(
    "tls_certificate_expiry",
    "Unix time at which a certificate in use expires: the node's, the public one, or their CA.",
)
.seconds();
static REFUSED: Family = gauge(
    "tls_files_refused",
    "1 while the node keeps old certificates, because it refuses its files.",
);
static FAILED_LOGINS: Family = counter("failed_logins", "Wrong passwords and tokens.");
static OLD_LOGINS: Family = counter(
    "old_password_logins",
    "Logins and gRPC calls with a password that --keep-old has kept.",
);
static DENIALS: Family = counter(
    "acl_denials",
    "Checks that the ACLs have denied, or would have with auth.mode enforce.",
);
static THROTTLED: Family =
    counter("throttled_requests", "Requests after which a quota paused their client.");
static AUDIT_RECORDS: Family =
    counter("audit_records", "Records that the node has written to the audit topic.");
static AUDIT_GAPS: Family = counter(
    "audit_missing_records",
    "Records that the audit topic lacks, by the cause of the gap.",
);
static AUDIT_FAILING: Family = gauge(
    "audit_writes_failing",
    "1 while the node has records that the audit topic does not take.",
);

pub(super) fn write(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    let (tls, stats) = (scrape.sources.tls.as_deref(), scrape.sources.access.stats());
    let mut expiry = page.family(&EXPIRY)?;
    for (role, certificate) in tls.map(|tls| tls.certificates()).unwrap_or_default() {
        expiry
            .gauge(&[("certificate", role)], u64::try_from(certificate.not_after).unwrap_or(0))?;
    }
    page.gauge(&REFUSED, tls.is_some_and(|tls| tls.refuses_files()).into())?;
    let audit = scrape.sources.access.audit_stats();
    page.counter(&AUDIT_RECORDS, audit.written)?;
    page.gauge(&AUDIT_FAILING, audit.is_failing.into())?;
    let mut gaps = page.family(&AUDIT_GAPS)?;
    for (cause, count) in audit.missing {
        gaps.counter(&[("cause", cause)], count)?;
    }
    page.counter(&FAILED_LOGINS, stats.failed_logins.get())?;
    page.counter(&OLD_LOGINS, stats.old_password_logins.get())?;
    page.counter(&DENIALS, stats.denials.get())?;
    page.counter(&THROTTLED, stats.throttled.get())
}
