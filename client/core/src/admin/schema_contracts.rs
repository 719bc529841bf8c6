//! The two calls that carry the metadata and the rules of a schema.

use tonic::transport::Channel;
use waymark_proto::schemas::SchemaContract;
use waymark_proto::v1 as wire;
use wire::schema_contract_service_client::SchemaContractServiceClient;

use super::Admin;
use super::access::call;
use crate::connections::NodeLink;
use crate::error::Result;

fn service(link: &NodeLink) -> SchemaContractServiceClient<Channel> {
    SchemaContractServiceClient::new(link.channel.clone())
        .max_decoding_message_size(waymark_proto::transport::MAX_MESSAGE)
}

impl Admin {
    pub(super) async fn get_schema_contract(
        &self,
        wanted: wire::GetSchemaRequest,
    ) -> Result<(wire::GetSchemaResponse, SchemaContract)> {
        let request = wire::GetSchemaContractRequest { schema: Some(wanted) };
        let answer = call!(self, "reading a schema", get_schema_contract, request);
        Ok((answer.schema.unwrap_or_default(), answer.contract.unwrap_or_default().into()))
    }

    pub(super) async fn register_schema_contract(
        &self,
        registration: wire::RegisterSchemaRequest,
        contract: SchemaContract,
    ) -> Result<wire::SchemaVersion> {
        let (registration, contract) = (Some(registration), Some(contract.into()));
        let request = wire::RegisterSchemaContractRequest { registration, contract };
        let answer = call!(self, "registering a schema", register_schema_contract, request);
        Ok(answer.version.unwrap_or_default())
    }
}
