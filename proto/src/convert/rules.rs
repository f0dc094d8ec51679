//! Converts mounts and rules between the model and gRPC messages.

use flotilla_model as model;

use crate::admin::v1;

/// Converts all rules but the mounts, which have a field of their own.
pub fn rules(rules: &model::RuleValues) -> v1::AccountRules {
    let patterns = |model::FilePatterns { path, allowed, denied, hides }| v1::FilePatterns {
        path,
        allowed_patterns: allowed,
        denied_patterns: denied,
        hide: hides,
    };
    let period = |period: &model::AccessTime| v1::AccessTime {
        day_of_week: period.day_of_week.into(),
        from_minute: period.from_minute.into(),
        to_minute: period.to_minute.into(),
    };
    let retention =
        |model::Retention { path, hours, delete_empty_dirs }| v1::RetentionRule { path, hours, delete_empty_dirs };
    let model::TransferQuota { upload_bytes, download_bytes, total_bytes, monthly } = rules.transfer_quota;
    v1::AccountRules {
        file_patterns: rules.file_patterns.iter().cloned().map(patterns).collect(),
        access_time: rules.access_times.iter().map(period).collect(),
        start_directory: rules.start_directory.clone(),
        data_transfer: Some(v1::DataTransfer { upload_bytes, download_bytes, total_bytes, monthly }),
        total_upload_bandwidth: rules.total_upload_bandwidth,
        total_download_bandwidth: rules.total_download_bandwidth,
        retention: rules.retention.iter().cloned().map(retention).collect(),
        two_factor_protocols: rules.two_factor_protocols.clone(),
        allow_certificates: rules.allow_certificates,
        ftp_security: rules.require_ftp_tls,
        checked_by: rules.checked_by.clone(),
        external_auth_cache_time: rules.external_auth_cache_seconds,
        ftp_upload_end: rules.ftp_upload_end.clone(),
        ftp_ascii: rules.ftp_ascii.clone(),
        ftp_data_addresses: rules.ftp_data_addresses.clone(),
        portal: rules.portal.clone(),
        web_client: rules.web_client.clone(),
        upload_mode: rules.upload_mode.clone(),
        ftp_tls_reuse: rules.ftp_tls_reuse.clone(),
    }
}

/// Converts a request's rules. A number that is out of range stays so, and validation refuses it.
pub fn rules_from(rules: Option<v1::AccountRules>) -> model::Rules {
    use model::Rule;
    let rules = rules.unwrap_or_default();
    let patterns = |v1::FilePatterns { path, allowed_patterns, denied_patterns, hide }| model::FilePatterns {
        path,
        allowed: allowed_patterns,
        denied: denied_patterns,
        hides: hide,
    };
    let period = |period: v1::AccessTime| model::AccessTime {
        day_of_week: period.day_of_week.try_into().unwrap_or(u8::MAX),
        from_minute: period.from_minute.try_into().unwrap_or(u16::MAX),
        to_minute: period.to_minute.try_into().unwrap_or(u16::MAX),
    };
    let retention =
        |v1::RetentionRule { path, hours, delete_empty_dirs }| model::Retention { path, hours, delete_empty_dirs };
    let v1::DataTransfer { upload_bytes, download_bytes, total_bytes, monthly } =
        rules.data_transfer.unwrap_or_default();
    model::Rules::from_iter([
        Rule::FilePatterns(rules.file_patterns.into_iter().map(patterns).collect()),
        Rule::AccessTimes(rules.access_time.into_iter().map(period).collect()),
        Rule::StartDirectory(rules.start_directory),
        Rule::TransferQuota(model::TransferQuota { upload_bytes, download_bytes, total_bytes, monthly }),
        Rule::TotalUploadBandwidth(rules.total_upload_bandwidth),
        Rule::TotalDownloadBandwidth(rules.total_download_bandwidth),
        Rule::Retention(rules.retention.into_iter().map(retention).collect()),
        Rule::TwoFactorProtocols(rules.two_factor_protocols),
        Rule::AllowCertificates(rules.allow_certificates),
        Rule::RequireFtpTls(rules.ftp_security),
        Rule::CheckedBy(rules.checked_by),
        Rule::ExternalAuthCacheSeconds(rules.external_auth_cache_time),
        Rule::FtpUploadEnd(rules.ftp_upload_end),
        Rule::FtpAscii(rules.ftp_ascii),
        Rule::FtpDataAddresses(rules.ftp_data_addresses),
        Rule::Portal(rules.portal),
        Rule::WebClient(rules.web_client),
        Rule::UploadMode(rules.upload_mode),
        Rule::FtpTlsReuse(rules.ftp_tls_reuse),
    ])
}

pub fn mount(mount: model::Mount) -> v1::Mount {
    v1::Mount {
        name: mount.folder.to_string(),
        virtual_path: mount.virtual_path,
        quota_size: mount.quota_size,
        quota_files: mount.quota_files,
        subpath: Some(mount.subpath),
        read_only: Some(mount.read_only),
    }
}

/// Converts a mount of `folder`, which is the parsed form of its name.
pub fn mount_from(folder: model::Name, mount: v1::Mount) -> model::Mount {
    model::Mount {
        folder,
        virtual_path: mount.virtual_path,
        quota_size: mount.quota_size,
        quota_files: mount.quota_files,
        subpath: mount.subpath.unwrap_or_default(),
        read_only: mount.read_only.unwrap_or_default(),
    }
}

/// Returns a mount as responses show it, which is with the quota of its folder.
pub fn with_folder_quota(state: &model::State, mount: &model::Mount) -> model::Mount {
    let limit = |limit: u64| i64::try_from(limit).unwrap_or(i64::MAX);
    match state.record::<model::FolderSpec>(&mount.folder) {
        Some(folder) if mount.quota_size == 0 && mount.quota_files == 0 => model::Mount {
            quota_size: limit(folder.spec.quota_size),
            quota_files: limit(folder.spec.quota_files),
            ..mount.clone()
        },
        _ => mount.clone(),
    }
}

pub(super) fn mounts(state: &model::State, mounts: &[model::Mount]) -> Vec<v1::Mount> {
    mounts.iter().map(|one| mount(with_folder_quota(state, one))).collect()
}
