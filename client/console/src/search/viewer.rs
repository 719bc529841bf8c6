//! Decodes a record, and then masks it. Nothing else of the console sees a record's content.

use std::sync::Arc;

use waymark_client::ConsumerRecord;
use waymark_client::cli::reading::{
    Conversion, MapEntryCounting, RecordDecoder, ShownAs, ShownPart, ShownRecord,
};

use crate::mask::{Mask, Masked};
use crate::response::ApiResult;
use crate::session::Session;

#[derive(Debug)]
pub(crate) struct RecordViewer {
    pub(crate) decoder: RecordDecoder,
    pub(crate) mask: Mask,
}

impl RecordViewer {
    pub(crate) async fn new(
        session: &Session,
        mask: &Mask,
        [key_as, value_as]: [Option<ShownAs>; 2],
        map_entries: Option<MapEntryCounting>,
    ) -> ApiResult<Self> {
        let as_stored = matches!(mask, Mask::Everything).then_some(ShownAs::Text);
        let decoder = RecordDecoder {
            admin: session.reader().await?,
            schemas: Arc::clone(&session.schemas),
            key_as: as_stored.or(key_as),
            value_as: as_stored.or(value_as),
            hides_bytes: !matches!(mask, Mask::Nothing),
            names_branches: true,
            shows_times: true,
            map_entries,
        };
        Ok(Self { decoder, mask: mask.clone() })
    }

    pub(crate) async fn view(&self, record: ConsumerRecord) -> ShownRecord {
        let mut shown = self.decoder.decode(record).await;
        hide(&mut shown, &self.mask);
        shown
    }
}

fn hide(record: &mut ShownRecord, mask: &Mask) {
    if matches!(mask, Mask::Nothing) {
        return;
    }
    // What is not kept cannot be shown by mistake.
    record.stored.key = None;
    record.stored.value = None;
    record.stored.headers.iter_mut().for_each(|header| header.value = None);
    let parts = [&mut record.key, &mut record.value].into_iter().chain(&mut record.header_values);
    parts.flatten().for_each(|part| hide_part(part, mask));
}

fn hide_part(part: &mut ShownPart, mask: &Mask) {
    if let Some(with_times) = &mut part.with_times {
        hide_part(with_times, mask);
    }
    if let Conversion::Failed(why) = &mut part.conversion {
        *why = "the mask hides the reason, which could quote the record".into();
    }
    let masked = part.bytes.as_ref().map_or(Masked::Hidden, |bytes| mask.apply(bytes));
    part.is_masked |= !matches!(masked, Masked::Whole(_));
    part.bytes = masked.bytes().cloned();
    if part.is_masked {
        // They have the keys of hidden maps, and the types of hidden values.
        part.branches.clear();
    }
}

#[cfg(test)]
mod tests {
    use waymark_client::Header;
    use waymark_client::cli::reading::{Condition, JsonRecord, RecordField};

    use super::super::view::{self, WHOLE};
    use super::*;

    /// Returns a record whose stored bytes have a secret too, after the mask.
    fn masked(value: &'static str, conversion: Conversion) -> ShownRecord {
        let stored = ConsumerRecord {
            topic: "payments".into(),
            partition: 0,
            offset: 0,
            timestamp_ms: 0,
            key: None,
            value: Some("\0\0\0\0\u{1}DE02".into()),
            headers: vec![Header::new("note", "DE02")],
            leader_epoch: None,
            fencing_epoch: None,
        };
        let mut part = ShownPart::new(value.into(), conversion);
        part.branches.insert("/payer/iban/DE02".to_owned(), "long".to_owned());
        part.with_times = Some(Box::new(part.clone()));
        let mut record = ShownRecord::new(stored, None, Some(part));
        let mask = Mask::new(false, &["*.iban".to_owned()]).unwrap();
        hide(&mut record, &mask);
        record
    }

    fn decoded(value: &'static str) -> ShownRecord {
        masked(value, Conversion::Schema(Arc::default()))
    }

    #[test]
    fn no_page_column_or_export_has_a_masked_field_of_a_decoded_record() {
        let record = decoded(r#"{"payer":{"iban":"DE02"},"id":7}"#);
        let columns = ["payer.iban", "payer", "*", "header.note"].map(RecordField::new);
        let page = view::record(&record, false, WHOLE, &columns).to_string();
        let line = serde_json::to_string(&JsonRecord::from(&record)).unwrap();
        assert!(line.contains(r#""id":7"#) && !page.contains("stored"), "{line} {page}");
        assert!(!page.contains("DE02") && !line.contains("DE02"), "a masked value shows");
    }

    #[test]
    fn no_condition_tells_two_values_of_a_masked_field_apart() {
        let records = || [r#"{"a":{"iban":"DE02"}}"#, r#"{"a.iban":"DE02"}"#].map(decoded);
        let others = || [r#"{"a":{"iban":7}}"#, r#"{"a.iban":null}"#].map(decoded);
        for text in [
            "a.iban = DE02",
            "a.iban != DE02",
            "a.iban > DE",
            "a.iban < 8",
            "a.iban = null",
            "a contains de0",
            "* matches DE0",
        ] {
            let condition: Condition = text.parse().unwrap();
            let results = |all: [ShownRecord; 2]| all.map(|record| condition.holds(&record));
            assert_eq!(results(records()), results(others()), "{text}");
        }
    }

    #[test]
    fn a_record_that_does_not_decode_is_hidden_with_its_reason() {
        let record = masked("\0\0\0\0\u{1}DE02", Conversion::Failed("DE02 is no int".into()));
        let page = view::record(&record, false, WHOLE, &[]);
        assert!(page["value"]["hidden"] == true && !page.to_string().contains("DE02"), "{page}");
    }
}
