//! The gRPC service `Previews`, which says what a change would do.

use flotilla_auth::name;
use flotilla_model::command::{Delete, DeleteUser};
use flotilla_model::{FolderSpec, GroupSpec, Name};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::previews_server::Previews;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::logins::list_entry;
use super::records::mask;
use super::reply::{answer, caller};
use crate::error::ApiError;
use crate::service::records::bans::parse_range;
use crate::service::records::preview::Preview;

type Answer = Result<Response<v1::UpdatePreview>, Status>;

#[flotilla_macros::async_impl]
impl Previews for GrpcAdapter {
    async fn create_user(&self, request: Request<v1::CreateUserRequest>) -> Answer {
        let caller = caller(&request)?;
        let (username, spec) = self.new_user(&caller, request.into_inner()).await?;
        shown(self.service.preview_creation(&caller, username, spec).await?)
    }

    async fn delete_user(&self, request: Request<v1::DeleteUserRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let username = name::username(&request.username).map_err(ApiError::from)?;
        let deletion = DeleteUser { username, expected_revision: request.expected_revision };
        shown(self.service.preview_deletion(&caller, deletion, request.may_return).await?)
    }

    async fn create_group(&self, request: Request<v1::CreateGroupRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let name = record_name(request.group.as_ref().map(|group| &group.name))?;
        let spec = self.new_group(&name, request).await?;
        shown(self.service.preview_new_record(&caller, name, spec).await?)
    }

    async fn update_group(&self, request: Request<v1::UpdateGroupRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let name = record_name(request.group.as_ref().map(|group| &group.name))?;
        let (mask, expected) = (mask(request.update_mask.clone())?, request.expected_revision);
        let edit = self.group_edit(&name, request, mask).await?;
        shown(self.service.preview_edit(&caller, &name, expected, edit).await?)
    }

    async fn delete_group(&self, request: Request<v1::DeleteGroupRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let deletion = Delete { name: record_name(Some(&request.name))?, expected_revision: request.expected_revision };
        shown(self.service.preview_record_deletion::<GroupSpec>(&caller, deletion).await?)
    }

    async fn create_folder(&self, request: Request<v1::CreateFolderRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let name = record_name(request.folder.as_ref().map(|folder| &folder.name))?;
        let spec = self.new_folder(&name, request).await?;
        shown(self.service.preview_new_record(&caller, name, spec).await?)
    }

    async fn update_folder(&self, request: Request<v1::UpdateFolderRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let name = record_name(request.folder.as_ref().map(|folder| &folder.name))?;
        let (mask, expected) = (mask(request.update_mask.clone())?, request.expected_revision);
        let edit = self.folder_edit(&name, request, mask).await?;
        shown(self.service.preview_edit(&caller, &name, expected, edit).await?)
    }

    async fn delete_folder(&self, request: Request<v1::DeleteFolderRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let deletion = Delete { name: record_name(Some(&request.name))?, expected_revision: request.expected_revision };
        shown(self.service.preview_record_deletion::<FolderSpec>(&caller, deletion).await?)
    }

    async fn put_ban(&self, request: Request<v1::PutBanRequest>) -> Answer {
        let (caller, request) = (caller(&request)?, request.into_inner());
        let (range, spec) = list_entry(request.ban)?;
        shown(self.service.preview_ban(&caller, range, spec, request.add).await?)
    }

    async fn delete_ban(&self, request: Request<v1::DeleteBanRequest>) -> Answer {
        let range = parse_range("address", &request.get_ref().address)?;
        shown(self.service.preview_unban(&caller(&request)?, range).await?)
    }
}

fn record_name(text: Option<&String>) -> Result<Name, ApiError> {
    Ok(name::record_name(text.map_or("", String::as_str))?)
}

fn shown(preview: Preview) -> Answer {
    Ok(answer(preview.log_index, preview.into()))
}
