# Each kind of record, with the fields that Flotilla serves. `changed` gives each record other values.
terraform {
  required_providers {
    sftpgo = { source = "drakkan/sftpgo" }
  }
}

variable "files" { type = string }
variable "store" { type = string }
variable "store_key" { type = string }
variable "store_secret" { type = string }
variable "key" { type = string }
variable "changed" { default = false }

locals {
  description = var.changed ? "second" : "first"
  bucket = {
    endpoint         = var.store
    bucket           = "bucket"
    region           = "us-east-1"
    force_path_style = true
    access_key       = var.store_key
    access_secret    = var.store_secret
  }
}

resource "sftpgo_role" "tf-role" {
  name        = "tf-role"
  description = local.description
}

resource "sftpgo_admin" "tf-admin" {
  username    = "tf-admin"
  status      = 1
  password    = "the admin's ${local.description} password"
  email       = "desk@example.com"
  description = local.description
  role        = sftpgo_role.tf-role.name
  permissions = ["view_users", "add_users"]
  filters     = { allow_list = ["127.0.0.0/8"], allow_api_key_auth = var.changed ? null : true }
}

resource "sftpgo_folder" "tf-folder" {
  name        = "tf-folder"
  mapped_path = "${var.files}/tf-folder"
  description = local.description
  filesystem  = { provider = 0 }
}

resource "sftpgo_folder" "tf-s3-folder" {
  name        = "tf-s3-folder"
  description = local.description
  filesystem  = { provider = 1, s3config = merge(local.bucket, { key_prefix = "tf-folder/" }) }
}

resource "sftpgo_group" "tf-group" {
  name        = "tf-group"
  description = local.description
  user_settings = {
    max_sessions = var.changed ? 3 : 2
    permissions  = { "/archive" = "list,download" }
    filters      = { denied_protocols = ["DAV"], web_client = ["write-disabled"] }
    filesystem   = { provider = 0 }
  }
  virtual_folders = [
    { name = sftpgo_folder.tf-s3-folder.name, virtual_path = "/archive", quota_size = 0, quota_files = 0 },
  ]
}

resource "sftpgo_group" "tf-s3-group" {
  name        = "tf-s3-group"
  description = local.description
  user_settings = {
    expires_in = 30
    filesystem = { provider = 1, s3config = merge(local.bucket, { key_prefix = "tf-members/%username%/" }) }
  }
}

resource "sftpgo_user" "tf-user" {
  username            = "tf-user"
  status              = var.changed ? 0 : 1
  password            = "the user's ${local.description} password"
  public_keys         = [var.key]
  home_dir            = "${var.files}/tf-user"
  email               = "user@example.com"
  description         = local.description
  additional_info     = "contract 7"
  expiration_date     = 4102444800000
  max_sessions        = 4
  quota_size          = var.changed ? null : 1000000
  quota_files         = 100
  upload_bandwidth    = 500
  download_bandwidth  = 600
  total_data_transfer = 700
  permissions         = { "/" = "*", "/in" = "upload,list" }
  groups              = [{ name = sftpgo_group.tf-group.name, type = 2 }]
  filesystem          = { provider = 0 }
  virtual_folders = [
    { name = sftpgo_folder.tf-folder.name, virtual_path = "/shared", quota_size = var.changed ? 2000 : 1000, quota_files = 10 },
  ]
  filters = {
    allowed_ip           = ["192.0.2.0/24", "127.0.0.0/8"]
    denied_ip            = ["192.0.2.9/32"]
    denied_protocols     = var.changed ? ["HTTP", "DAV"] : ["DAV", "FTP"]
    denied_login_methods = ["keyboard-interactive", "TLSCertificate"]
    two_factor_protocols = ["HTTP"]
    ftp_security         = 1
    start_directory      = "/in"
    max_upload_file_size = 5000
    file_patterns        = [{ path = "/in", allowed_patterns = ["*.xml", "*.csv"], deny_policy = 1 }]
    access_time          = [{ day_of_week = 0, from = "08:00", to = "18:00" }]
  }
}

resource "sftpgo_user" "tf-s3-user" {
  username            = "tf-s3-user"
  status              = 1
  password_wo         = "a password outside the state"
  password_wo_version = "1"
  description         = local.description
  role                = sftpgo_role.tf-role.name
  permissions         = { "/" = "*" }
  filesystem          = { provider = 1, s3config = merge(local.bucket, { key_prefix = "tf-user/" }) }
}
