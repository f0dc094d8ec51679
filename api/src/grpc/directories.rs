//! The gRPC service `Directories`.

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::directories_server::Directories;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, request_id, result};
use crate::sources::directories::DirectoryLogins;

#[flotilla_macros::async_impl]
impl Directories for GrpcAdapter {
    async fn list_directories(
        &self,
        request: Request<v1::ListDirectoriesRequest>,
    ) -> Result<Response<v1::ListDirectoriesResponse>, Status> {
        let directories = DirectoryLogins::new(&self.service).directories(&caller(&request)?).await?;
        Ok(answer(self.service.applied_index(), v1::ListDirectoriesResponse { directories }))
    }

    async fn check_directories(
        &self,
        request: Request<v1::CheckDirectoriesRequest>,
    ) -> Result<Response<v1::CheckDirectoriesResponse>, Status> {
        let findings = DirectoryLogins::new(&self.service)
            .check_directories(&caller(&request)?, &request.get_ref().username)
            .await?;
        Ok(answer(self.service.applied_index(), v1::CheckDirectoriesResponse { findings }))
    }

    async fn link_directory_user(
        &self,
        request: Request<v1::LinkDirectoryUserRequest>,
    ) -> Result<Response<v1::LinkDirectoryUserResponse>, Status> {
        let caller = caller(&request)?;
        let v1::LinkDirectoryUserRequest { username, login, request_id: request } = request.into_inner();
        let changed = DirectoryLogins::new(&self.service)
            .link_directory_user(&caller, request_id(&request)?, &username, &login)
            .await?;
        Ok(answer(changed.index, v1::LinkDirectoryUserResponse { result: Some(result(&changed)) }))
    }

    async fn reset_directory_user(
        &self,
        request: Request<v1::ResetDirectoryUserRequest>,
    ) -> Result<Response<v1::ResetDirectoryUserResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ResetDirectoryUserRequest { username, request_id: request } = request.into_inner();
        let changed =
            DirectoryLogins::new(&self.service).reset_directory_user(&caller, request_id(&request)?, &username).await?;
        Ok(answer(changed.index, v1::ResetDirectoryUserResponse { result: Some(result(&changed)) }))
    }
}
