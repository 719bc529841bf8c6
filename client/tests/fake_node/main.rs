//! Tests of the client against in-process fake nodes and coordinators. They share one binary, which
//! builds faster.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

/// Defines unimplemented RPCs that no test needs, with the signature that `async_trait` generates.
macro_rules! not_in_the_box {
    ($($name:ident($request:ident) -> $response:ident;)*) => {$(
        fn $name<'a, 'async_trait>(
            &'a self,
            _: tonic::Request<waymark_proto::v1::$request>,
        ) -> futures::future::BoxFuture<
            'async_trait,
            Result<tonic::Response<waymark_proto::v1::$response>, tonic::Status>,
        >
        where
            'a: 'async_trait,
            Self: 'async_trait,
        {
            Box::pin(async { Err(tonic::Status::unimplemented("not in the box")) })
        }
    )*};
}

#[cfg(feature = "cli")]
mod commands;
mod connecting;
mod consume;
mod deletion;
mod group;
#[cfg(feature = "cli")]
mod groups;
mod produce;
mod server;
mod throughput;
