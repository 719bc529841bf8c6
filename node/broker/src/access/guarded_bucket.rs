//! The rights that the calls about the bucket need. Even a check needs `alter`, because it makes
//! every node write to the bucket.

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_proto::failure::Failure;

use super::{Guard, Operation, Resource};
use crate::admin::{BucketAdmin, BucketCheck};

#[async_trait]
impl BucketAdmin for Guard {
    async fn check_bucket(&self, deadline: Instant) -> Result<BucketCheck, Failure> {
        self.check(Operation::Alter, Resource::OPERATIONS)?;
        self.parts().admin.check_bucket(deadline).await
    }

    async fn force_claim(&self, deadline: Instant) -> Result<(), Failure> {
        self.check(Operation::Alter, Resource::CLUSTER)?;
        let what = "claim the bucket";
        self.logging(what, self.recording(what).force_claim(deadline)).await
    }
}
