//! Reflection: the public services described to tools that have no .proto files. Owns which
//! services are listed; those between nodes are not.

use std::convert::Infallible;
use std::sync::LazyLock;
use std::task::{Context, Poll};

use http::{Request, Response};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic_reflection::server::{Builder, Error};
use tower::Service;

use super::SERVICES;

/// Decoded once in a process: a simulation starts thousands of nodes in one.
static DESCRIBED: LazyLock<Routes> = LazyLock::new(|| {
    routes().unwrap_or_else(|error| {
        tracing::error!(%error, "gRPC reflection is off: the services cannot be described");
        Routes::default()
    })
});

/// One version of the reflection service: tools in use speak one or the other.
#[derive(Debug, Clone)]
pub(super) struct Reflection<const IS_ALPHA: bool>;

impl<const IS_ALPHA: bool> NamedService for Reflection<IS_ALPHA> {
    const NAME: &'static str = match IS_ALPHA {
        true => "grpc.reflection.v1alpha.ServerReflection",
        false => "grpc.reflection.v1.ServerReflection",
    };
}

impl<const IS_ALPHA: bool> Service<Request<Body>> for Reflection<IS_ALPHA> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = <Routes as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        DESCRIBED.clone().call(request)
    }
}

fn routes() -> Result<Routes, Error> {
    Ok(Routes::new(builder().build_v1()?).add_service(builder().build_v1alpha()?))
}

fn builder() -> Builder<'static> {
    let described = Builder::configure()
        .register_encoded_file_descriptor_set(waymark_proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET);
    let listed = described.with_service_name("grpc.health.v1.Health");
    SERVICES.iter().fold(listed, |builder, service| builder.with_service_name(*service))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_service_is_described() {
        routes().expect("descriptors that fit together");
        let all = String::from_utf8_lossy(waymark_proto::DESCRIPTORS);
        for service in SERVICES {
            let name = service.trim_start_matches("waymark.v1.");
            assert!(all.contains(name), "{service}");
        }
    }
}
