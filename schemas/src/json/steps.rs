//! The bound on the work of one comparison or validation.

use crate::model::{MAX_STEPS, SchemaError, SchemaResult};

/// The steps that have been taken.
#[derive(Debug, Default)]
pub(super) struct JsonSteps(usize);

impl JsonSteps {
    pub(super) fn take(&mut self, steps: usize) -> SchemaResult<()> {
        self.0 = self.0.saturating_add(steps);
        if self.0 > MAX_STEPS {
            let why = format!("the check takes more than {MAX_STEPS} steps: simplify the schema");
            return Err(SchemaError::new(why));
        }
        Ok(())
    }
}
