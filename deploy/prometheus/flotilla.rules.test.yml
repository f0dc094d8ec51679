# promtool test rules flotilla.rules.test.yml
# The series are what three nodes showed (record.py writes them); the last values go on for three hours.
# Tests marked "written series" are the exception: their values are made up, not recorded.
rule_files: [flotilla.rules.yml]
evaluation_interval: 15s
tests:
  - name: all is well
    interval: 5s
    alert_rule_test:
      - {eval_time: 2h, alertname: FlotillaNodeDown, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaQuorumLost, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaQuorumAtRisk, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaLeaseNearEnd, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaLeasesLost, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaNotReady, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaPanic, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaQuotaMismatch, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaQuotaUncertain, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaDiskFilling, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaDiskFull, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaStorageRefused, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaCertificateExpires, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaCertificateExpired, exp_alerts: []}
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '44000000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '44000000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '44000000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '4.7x2 5x1 5.1x1 5.2 5.3 5.4 5.5 5.6 5.7 4.2 4.3x2161'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '5.6 5.7 4.1 4.2 4.3 4.4 4.5x1 4.6 4.9 5.2 5.5 4.2 4.4 4.5 4.7x2160'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '4.2x1 4.4 4.6 4.8 4.9x1 5.1 5.2 5.6 5.7 4.2 4.4x1 4.5 4.6x2160'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x2175'}
  - name: a node is lost while it takes an upload
    interval: 5s
    alert_rule_test:
      - eval_time: 2m
        alertname: FlotillaNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n2}
            exp_annotations:
              summary: n2 is down
              description: The node answers no scrape. The cluster serves as long as a majority does.
      - eval_time: 4m
        alertname: FlotillaQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: One more lost node stops the cluster
              description: Only just a majority of the voters is up.
      - {eval_time: 2h, alertname: FlotillaQuorumLost, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaLeaseNearEnd, exp_alerts: []}
      - {eval_time: 2h, alertname: FlotillaNotReady, exp_alerts: []}
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2179'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x4 stale _x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x2179'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2179'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x4 stale _x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x2179'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '44000000000x2179'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '44000000000x4 stale _x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '44000000000x2179'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2179'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x4 stale _x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2179'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2179'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x4 stale _x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x2179'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2179'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x4 stale _x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2179'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '4.6 4.7 5 5.4 5.5 5.4x1 5.6 5.4 5.1 5 4.9 4.7 4.4 5.7 5.6 5.2 4.8 5.9 5.5x2160'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '5.2 5.6 4.2 4.7 5 stale _x2175'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '5.1 5.3 3.9 4.2 4.1 4.2x1 4.4 5.7 5.5 5.4 5.2 5 4.7 4.5 5.8 5.4 4.9 4.5 5.7x2160'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x4 stale _x2175'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x4 stale _x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x4 stale _x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2179'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x4 stale _x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x2179'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '0x4 stale _x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x2179'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2179'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x4 stale _x2175'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x2179'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x2179'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x4 stale _x2175'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x2179'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x2179'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x4 stale _x2175'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x2179'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2179'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x4 0x2174'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x2179'}
  - name: only the leader is left
    interval: 5s
    alert_rule_test:
      - eval_time: 1m
        alertname: FlotillaQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: flotilla}
            exp_annotations:
              summary: No node has a lease
              description: Logins and changes are refused, and all sessions have ended. Bring a majority of the nodes back.
      - eval_time: 1m
        alertname: FlotillaLeasesLost
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 lost its lease
              description: The node ended all its sessions. Look for pauses, full disks and network faults at that time.
      - eval_time: 1m
        alertname: FlotillaLeaseNearEnd
        exp_alerts:
          - exp_labels: {severity: critical, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 does not keep its lease
              description: Its renewals do not get through (0s left). When the lease runs out, the node ends its sessions.
      - {eval_time: 10m, alertname: FlotillaQuorumAtRisk, exp_alerts: []}
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x2 stale _x2173'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x3 stale _x2172'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x2 stale _x2173'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x3 stale _x2172'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '44000000000x14 43000000000x2160'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '44000000000x2 stale _x2173'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '44000000000x3 stale _x2172'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2 stale _x2173'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x3 stale _x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x2 stale _x2173'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x3 stale _x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2 stale _x2173'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x3 stale _x2172'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '4.8 4.9x3 0x2170'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '4.3x1 4.4 stale _x2173'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '5.3x2 5.4 stale _x2172'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x2 stale _x2173'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x3 stale _x2172'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x2 stale _x2173'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x3 stale _x2172'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x2 stale _x2173'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x3 stale _x2172'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x2 stale _x2173'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x3 stale _x2172'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '0x4 1x2170'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '0x2 stale _x2173'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x3 stale _x2172'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x2 stale _x2173'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x3 stale _x2172'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x4 0x2170'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x2 stale _x2173'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x3 stale _x2172'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x2 stale _x2173'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x3 stale _x2172'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x2 0x2172'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x3 0x2171'}
  - name: a node stands still for a while
    interval: 5s
    alert_rule_test:
      - eval_time: 1m
        alertname: FlotillaLeasesLost
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n2}
            exp_annotations:
              summary: n2 lost its lease
              description: The node ended all its sessions. Look for pauses, full disks and network faults at that time.
      - {eval_time: 10m, alertname: FlotillaNodeDown, exp_alerts: []}
      - {eval_time: 10m, alertname: FlotillaQuorumLost, exp_alerts: []}
      - {eval_time: 10m, alertname: FlotillaNotReady, exp_alerts: []}
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2171'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x3 stale _x1 2600000x2166'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x2171'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2171'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x3 stale _x1 2600000x2166'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x2171'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '43000000000x2171'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '43000000000x3 stale _x1 43000000000x2166'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '43000000000x2171'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2171'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x3 stale _x1 67000000x2166'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2171'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2171'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x3 stale _x1 270000000000x2166'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x2171'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2171'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x3 stale _x1 67000000x2166'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2171'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '4.8 4.4 5.6 5.2 5 4.8x1 4.4x1 4.8 4.9 5x2160'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '5.5 5.1 4.8 4.4 stale _x1 4.4 0 4.2 4.3 4.5 4.6x2161'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '5.5 5.1 4.8 4.4 5.7 4.1 5.5 5.4 4.1 4.2x1 4.3x2160'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x3 stale _x1 0x2166'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x3 stale _x1 0x2166'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x3 stale _x1 0x2166'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2171'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x3 stale _x1 1x2166'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x2171'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '1x2171'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '0x3 stale _x1 1x2166'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x2171'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2171'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x3 stale _x1 3x2166'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x2171'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x2171'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x3 stale _x1 1 0 1x2164'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x2171'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x2171'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x3 stale _x1 0x2166'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x2171'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2171'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x3 0 1x2166'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x2171'}
  - name: the storage is another one
    interval: 5s
    alert_rule_test:
      - eval_time: 2m
        alertname: FlotillaStorageRefused
        exp_alerts:
          - exp_labels: {severity: critical, job: flotilla, instance: n1, storage: files}
            exp_annotations:
              summary: n1 refuses the storage files
              description: It is not there, or carries another cluster's marker. Is the share mounted?
          - exp_labels: {severity: critical, job: flotilla, instance: n2, storage: files}
            exp_annotations:
              summary: n2 refuses the storage files
              description: It is not there, or carries another cluster's marker. Is the share mounted?
          - exp_labels: {severity: critical, job: flotilla, instance: n3, storage: files}
            exp_annotations:
              summary: n3 refuses the storage files
              description: It is not there, or carries another cluster's marker. Is the share mounted?
      - eval_time: 3m
        alertname: FlotillaNotReady
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 takes no logins
              description: Its /readyz names the reasons.
          - exp_labels: {severity: warning, job: flotilla, instance: n2}
            exp_annotations:
              summary: n2 takes no logins
              description: Its /readyz names the reasons.
          - exp_labels: {severity: warning, job: flotilla, instance: n3}
            exp_annotations:
              summary: n3 takes no logins
              description: Its /readyz names the reasons.
      - {eval_time: 10m, alertname: FlotillaQuorumLost, exp_alerts: []}
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2172'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x2172'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x2172'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2172'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x2172'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x2172'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '43000000000 42000000000x3 43000000000x2167'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '42000000000x4 43000000000x2167'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '42000000000x4 43000000000x2167'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2172'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2172'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2172'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2172'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '5x1 5.1x2 5.2x2 5.5 5.6x2163'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '4.7x1 4.9x1 5x1 5.1x3 5.2x2162'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '4.3x1 4.4x2 4.5x2 4.8 4.9x2163'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2172'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x2172'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x2172'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '1x2172'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '1x2172'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x2172'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2172'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x2172'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x2172'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x4 0x2167'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x4 0x2167'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x4 0x2167'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x4 1x2167'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x4 1x2167'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x4 1x2167'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2172'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x2172'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x2172'}
  - name: the storage fills up
    interval: 5s
    alert_rule_test:
      - eval_time: 3m
        alertname: FlotillaDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: flotilla, instance: n1, folder: files}
            exp_annotations:
              summary: files on n1 is full
              description: Uploads fail; with folder "data" the node leaves the cluster until there is room.
          - exp_labels: {severity: critical, job: flotilla, instance: n2, folder: files}
            exp_annotations:
              summary: files on n2 is full
              description: Uploads fail; with folder "data" the node leaves the cluster until there is room.
          - exp_labels: {severity: critical, job: flotilla, instance: n3, folder: files}
            exp_annotations:
              summary: files on n3 is full
              description: Uploads fail; with folder "data" the node leaves the cluster until there is room.
      - {eval_time: 3m, alertname: FlotillaDiskFilling, exp_alerts: []}
      - eval_time: 8m
        alertname: FlotillaDiskFilling
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1, folder: files}
            exp_annotations:
              summary: files on n1 has 0.9851% left
              description: Uploads fail when it is full; with folder "data" the node leaves the cluster.
          - exp_labels: {severity: warning, job: flotilla, instance: n2, folder: files}
            exp_annotations:
              summary: files on n2 has 0.9851% left
              description: Uploads fail when it is full; with folder "data" the node leaves the cluster.
          - exp_labels: {severity: warning, job: flotilla, instance: n3, folder: files}
            exp_annotations:
              summary: files on n3 has 0.9851% left
              description: Uploads fail when it is full; with folder "data" the node leaves the cluster.
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '43000000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '43000000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '43000000000x2175'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x4 4700000x5 660000x2164'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x3 4700000x5 660000x2165'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x3 4700000x5 660000x2165'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2175'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '5.7x6 4.1 4.2x2 4.5 4.4x2163'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '5.5x3 5.6x2 5.7x2168'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '5x1 4.9 5x3 5.2x2 5.4x4 5.3x2160'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x2175'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x2175'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x2175'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x2175'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2175'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x2175'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x2175'}
  - name: a certificate ends soon
    interval: 5s
    alert_rule_test:
      - eval_time: 70m
        alertname: FlotillaCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n3, certificate: admin}
            exp_annotations:
              summary: The admin certificate of n3 ends in 50m 0s
              description: Replace the files and send SIGHUP (admin), or look why the node does not renew its own (peer).
          - exp_labels: {severity: warning, job: flotilla, instance: n3, certificate: peer}
            exp_annotations:
              summary: The peer certificate of n3 ends in 50m 0s
              description: Replace the files and send SIGHUP (admin), or look why the node does not renew its own (peer).
      - {eval_time: 70m, alertname: FlotillaCertificateExpired, exp_alerts: []}
      - eval_time: 2h30m
        alertname: FlotillaCertificateExpired
        exp_alerts:
          - exp_labels: {severity: critical, job: flotilla, instance: n3, certificate: admin}
            exp_annotations:
              summary: The admin certificate of n3 has expired
              description: Peers (peer) or administration (admin) refuse it.
          - exp_labels: {severity: critical, job: flotilla, instance: n3, certificate: peer}
            exp_annotations:
              summary: The peer certificate of n3 has expired
              description: Peers (peer) or administration (admin) refuse it.
    input_series:
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n1",job="flotilla"}', values: '2600000x2181'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n2",job="flotilla"}', values: '2600000x2181'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="admin",instance="n3",job="flotilla"}', values: '2600000x3 7200x2177'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n1",job="flotilla"}', values: '2600000x2181'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n2",job="flotilla"}', values: '2600000x2181'}
      - {series: 'flotilla_certificate_expires_seconds{certificate="peer",instance="n3",job="flotilla"}', values: '2600000x9 7200x2171'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n1",job="flotilla"}', values: '43000000000x2181'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n2",job="flotilla"}', values: '43000000000x2181'}
      - {series: 'flotilla_folder_available_bytes{folder="data",instance="n3",job="flotilla"}', values: '43000000000x17 42000000000 43000000000x2162'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2181'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2181'}
      - {series: 'flotilla_folder_available_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2181'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n1",job="flotilla"}', values: '270000000000x2181'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n2",job="flotilla"}', values: '270000000000x2181'}
      - {series: 'flotilla_folder_size_bytes{folder="data",instance="n3",job="flotilla"}', values: '270000000000x2181'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n1",job="flotilla"}', values: '67000000x2181'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n2",job="flotilla"}', values: '67000000x2181'}
      - {series: 'flotilla_folder_size_bytes{folder="files",instance="n3",job="flotilla"}', values: '67000000x2181'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n1",job="flotilla"}', values: '4.4x11 4.3x1 4.4x6 4.7x2160'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n2",job="flotilla"}', values: '4.1x2 4.2x1 4.3x2 4.4x4 4.5x3 4.6x2 4.7 5x2160'}
      - {series: 'flotilla_lease_remaining_seconds{instance="n3",job="flotilla"}', values: '5.4x3 0 4.3 4.4 4.3 4.4x1 4.3x5 4.4x4 4.6x2160'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_panics_total{instance="n2",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_panics_total{instance="n3",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_quota_marked_accounts{instance="n3",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n2",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n3",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_raft_is_voter{instance="n1",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_raft_is_voter{instance="n2",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_raft_is_voter{instance="n3",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n1",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n2",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_raft_leases_lost_total{instance="n3",job="flotilla"}', values: '0x2181'}
      - {series: 'flotilla_raft_voters{instance="n1",job="flotilla"}', values: '3x2181'}
      - {series: 'flotilla_raft_voters{instance="n2",job="flotilla"}', values: '3x2181'}
      - {series: 'flotilla_raft_voters{instance="n3",job="flotilla"}', values: '3x2181'}
      - {series: 'flotilla_ready{instance="n1",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_ready{instance="n2",job="flotilla"}', values: '1x2181'}
      - {series: 'flotilla_ready{instance="n3",job="flotilla"}', values: '1x3 0 1x2176'}
      - {series: 'flotilla_storage_refused{instance="n1",job="flotilla",storage="files"}', values: '0x2181'}
      - {series: 'flotilla_storage_refused{instance="n2",job="flotilla",storage="files"}', values: '0x2181'}
      - {series: 'flotilla_storage_refused{instance="n3",job="flotilla",storage="files"}', values: '0x2181'}
      - {series: 'up{instance="n1",job="flotilla"}', values: '1x2181'}
      - {series: 'up{instance="n2",job="flotilla"}', values: '1x2181'}
      - {series: 'up{instance="n3",job="flotilla"}', values: '1x2181'}
  - name: a panic, and accounts that no scan gets to (written series)
    interval: 1m
    alert_rule_test:
      - eval_time: 30m
        alertname: FlotillaPanic
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 had a panic
              description: A bug; the log has a line with sender "panic". Please report it.
      - eval_time: 80m
        alertname: FlotillaQuotaMismatch
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 4 quota counters count more than is stored
              description: They wait for a scan, which runs when the home or folder is idle. `flotilla quota scan USER` asks for one.
      - eval_time: 80m
        alertname: FlotillaQuotaUncertain
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 2 quota counters block uploads until a scan
              description: Their usage is not known. `flotilla quota scan USER` asks for a scan.
    input_series:
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla"}', values: '0x9 1x90'}
      - {series: 'flotilla_panics_total{instance="n1",job="flotilla",in="sftp_job"}', values: '_x10 1x90'}
      - {series: 'flotilla_quota_marked_accounts{instance="n1",job="flotilla"}', values: '4x90'}
      - {series: 'flotilla_quota_marked_accounts{instance="n2",job="flotilla"}', values: '4x90'}
      - {series: 'flotilla_quota_uncertain_accounts{instance="n1",job="flotilla"}', values: '2x90'}
  - name: the archive and the hook fail (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 11m, alertname: FlotillaArchiveFailing, exp_alerts: []}
      - {eval_time: 40m, alertname: FlotillaArchiveFailing, exp_alerts: []}
      - eval_time: 15m
        alertname: FlotillaArchiveFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 cannot write its archive of events
              description: Transfers go on. `flotilla cluster status` on that node says why.
      - {eval_time: 5m, alertname: FlotillaArchiveDamaged, exp_alerts: []}
      - {eval_time: 80m, alertname: FlotillaArchiveDamaged, exp_alerts: []}
      - eval_time: 15m
        alertname: FlotillaArchiveDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 found damage in its archive of events
              description: It fetches the lost events from its peers. Its log names the file. Check the disk.
      - eval_time: 95m
        alertname: FlotillaArchiveDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n2}
            exp_annotations:
              summary: n2 found damage in its archive of events
              description: It fetches the lost events from its peers. Its log names the file. Check the disk.
      - {eval_time: 35m, alertname: FlotillaEventsMissing, exp_alerts: []}
      - eval_time: 45m
        alertname: FlotillaEventsMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: n1 lacks 700 events
              description: No peer has supplied them yet. Start the nodes that are down. A search names what no node has.
      - {eval_time: 5m, alertname: FlotillaArchiveNearSizeLimit, exp_alerts: []}
      - eval_time: 45m
        alertname: FlotillaArchiveNearSizeLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1}
            exp_annotations:
              summary: The archive of n1 is at or near its size limit
              description: At the limit, events are removed before history.keep_days. Raise history.max_mib, or keep fewer days.
      - {eval_time: 20m, alertname: FlotillaHookFailing, exp_alerts: []}
      - {eval_time: 110m, alertname: FlotillaHookFailing, exp_alerts: []}
      - eval_time: 30m
        alertname: FlotillaHookFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: Hook calls keep failing
              description: They are retried for actions.retry_seconds. The log lines with sender "action" say why.
      - {eval_time: 60m, alertname: FlotillaHookCallsOwed, exp_alerts: []}
      - {eval_time: 110m, alertname: FlotillaHookCallsOwed, exp_alerts: []}
      - eval_time: 80m
        alertname: FlotillaHookCallsOwed
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 40 hook calls are pending
              description: That is more than ended in the last hour. The hook is down or too slow. See `flotilla action list`.
      - {eval_time: 80m, alertname: FlotillaHookCallsGivenUp, exp_alerts: []}
      - {eval_time: 110m, alertname: FlotillaHookCallsGivenUp, exp_alerts: []}
      - eval_time: 95m
        alertname: FlotillaHookCallsGivenUp
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 40 hook calls were given up
              description: See `flotilla action list --given-up`, then resend or dismiss them.
    input_series:
      - {series: 'flotilla_history_failing{instance="n1",job="flotilla"}', values: '0x9 1x20 0x90'}
      - {series: 'flotilla_history_damaged_total{instance="n1",job="flotilla"}', values: '0x9 1x110'}
      - {series: 'flotilla_history_damaged_total{instance="n2",job="flotilla"}', values: '_x90 1x30'}
      - {series: 'flotilla_history_missing_events{instance="n1",job="flotilla"}', values: '0x9 700x110'}
      - {series: 'flotilla_history_missing_events{instance="n2",job="flotilla"}', values: '0x39 900x10 0x70'}
      - {series: 'flotilla_history_bytes{instance="n1",job="flotilla"}', values: '50x9 99x9 70x100'}
      - {series: 'flotilla_history_max_bytes{instance="n1",job="flotilla"}', values: '100x120'}
      - {series: 'flotilla_action_retries_total{instance="n1",job="flotilla"}', values: '0x9 2+2x79 160x30'}
      - {series: 'flotilla_actions_owed{instance="n1",job="flotilla"}', values: '0x9 40x79 0x30'}
      - {series: 'flotilla_actions_owed{instance="n2",job="flotilla"}', values: '0x9 40x79 0x30'}
      - {series: 'flotilla_actions_given_up{instance="n1",job="flotilla"}', values: '0x89 40x9 0x20'}
      - {series: 'flotilla_actions_given_up{instance="n2",job="flotilla"}', values: '0x89 40x9 0x20'}
  - name: an automation gives up jobs and misses a file (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 5m, alertname: FlotillaAutomationJobsGivenUp, exp_alerts: []}
      - {eval_time: 25m, alertname: FlotillaExpectedFileMissing, exp_alerts: []}
      - eval_time: 15m
        alertname: FlotillaAutomationJobsGivenUp
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 3 jobs of automations were given up
              description: See `flotilla automation list` and `show`, then resend or dismiss them.
      - eval_time: 15m
        alertname: FlotillaExpectedFileMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 2 expected files have not come
              description: See `flotilla automation expected`.
    input_series:
      - {series: 'flotilla_automation_jobs_given_up{instance="n1",job="flotilla"}', values: '0x9 3x20'}
      - {series: 'flotilla_automation_deadlines_missed{instance="n1",job="flotilla"}', values: '0x9 2x9 0x10'}
  - name: automations are stuck, stopped and refused, and the clock jumps (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 15m, alertname: FlotillaAutomationJobsStuck, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaAutomationJobsStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 2 jobs of automations are stuck
              description: See `flotilla automation list`. A failed job holds the later files of its folder until you resend or dismiss it.
      - {eval_time: 15m, alertname: FlotillaAutomationStopped, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaAutomationStopped
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: A restore has stopped automations or removals
              description: Check the retention rules, and run `flotilla cluster allow-removals`. For each automation, use `flotilla automation run`, and then `update --enable` or `update --disable`.
      - {eval_time: 15m, alertname: FlotillaAutomationMailRefused, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaAutomationMailRefused
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: 2 addresses did not get the mail of an automation
              description: See `flotilla automation list`, and correct the addresses.
      - {eval_time: 15m, alertname: FlotillaClockJumped, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaClockJumped
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: The clock has jumped 7200 seconds ahead
              description: Check the nodes' clocks. Retention accepts the new time after a day. The downtime of the whole cluster shows as such a jump too.
    input_series:
      - {series: 'flotilla_automation_jobs_stuck{instance="n1",job="flotilla"}', values: '2x9 0x9'}
      - {series: 'flotilla_automations_stopped{instance="n1",job="flotilla"}', values: '2x9 0x9'}
      - {series: 'flotilla_automation_addresses_refused{instance="n1",job="flotilla"}', values: '2x9 0x9'}
      - {series: 'flotilla_clock_jump_seconds{instance="n1",job="flotilla"}', values: '7200x9 0x9'}
  - name: a restore has stopped only removals (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 15m, alertname: FlotillaAutomationStopped, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaAutomationStopped
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: A restore has stopped automations or removals
              description: Check the retention rules, and run `flotilla cluster allow-removals`. For each automation, use `flotilla automation run`, and then `update --enable` or `update --disable`.
    input_series:
      - {series: 'flotilla_automations_stopped{instance="n1",job="flotilla"}', values: '0x19'}
      - {series: 'flotilla_removals_stopped{instance="n1",job="flotilla"}', values: '1x9 0x9'}
  - name: a person's old token is named until it is kept (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 15m, alertname: FlotillaTokenEnds, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaTokenEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, token: nightly}
            exp_annotations:
              summary: The token nightly ends at 2027-01-15 08:00:00 +0000 UTC
              description: A person has made it after a sign-on. Replace it, remove it, or run `flotilla token keep` on a node.
    input_series:
      - {series: 'flotilla_token_ends_seconds{instance="n1",job="flotilla",token="nightly"}', values: '1800000000x9 0x9'}
  - name: automations name removed users until they are changed (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 15m, alertname: FlotillaAutomationUserRemoved, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaAutomationUserRemoved
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: Automations name 2 users that were removed
              description: See `flotilla automation list`. Adopt the new user of that name, or change or remove the automation.
    input_series:
      - {series: 'flotilla_automation_users_removed{instance="n1",job="flotilla"}', values: '2x9 0x9'}
  - name: an import stops briefly, and later for good (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 11m, alertname: FlotillaImportStopped, exp_alerts: []}
      - eval_time: 30m
        alertname: FlotillaImportStopped
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: The imports from 2 sources have stopped
              description: No revocation arrives. Start the import again, or retire it with `flotilla import unfollow`.
    input_series:
      - {series: 'flotilla_imports_stopped{instance="n1",job="flotilla"}', values: '0x9 1x1 0x8 2x20'}
  - name: an import suspends users briefly, and later for good (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 11m, alertname: FlotillaImportSuspendedUsers, exp_alerts: []}
      - eval_time: 30m
        alertname: FlotillaImportSuspendedUsers
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: Imports or directories have suspended 2 users
              description: A held field has changed at its source, or a revocation cannot be applied. They cannot log in. The console names them and says why.
    input_series:
      - {series: 'flotilla_import_suspended_users{instance="n1",job="flotilla"}', values: '0x9 1x1 0x8 2x20'}
  - name: an import fails once, and later for good (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 11m, alertname: FlotillaImportFailing, exp_alerts: []}
      - eval_time: 30m
        alertname: FlotillaImportFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: The imports from 2 sources fail
              description: Changes at the source may not arrive, and that includes revocations. `flotilla import list` says why.
    input_series:
      - {series: 'flotilla_imports_failing{instance="n1",job="flotilla"}', values: '0x9 1x1 0x8 2x20'}
  - name: a share lacks an option until it is mounted anew (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 15m, alertname: FlotillaMountOptionMissing, exp_alerts: []}
      - eval_time: 5m
        alertname: FlotillaMountOptionMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n1, storage: files, option: hard, harm: transfers fail}
            exp_annotations:
              summary: n1 mounts the storage files without hard
              description: Without it, transfers fail. Mount the share anew with that option.
    input_series:
      - {series: 'flotilla_mount_option_missing{harm="transfers fail",instance="n1",job="flotilla",option="hard",storage="files"}', values: '1x9 0x9'}
  - name: a storage takes no upload for a while (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 3m, alertname: FlotillaStorageUnwritable, exp_alerts: []}
      - {eval_time: 18m, alertname: FlotillaStorageUnwritable, exp_alerts: []}
      - eval_time: 8m
        alertname: FlotillaStorageUnwritable
        exp_alerts:
          - exp_labels: {severity: critical, job: flotilla, instance: n1, storage: files}
            exp_annotations:
              summary: The storage files takes no upload from n1
              description: It may be read-only, full or out of inodes. `flotilla cluster status` says why.
    input_series:
      - {series: 'flotilla_storage_unwritable{instance="n1",job="flotilla",storage="files"}', values: '0x4 1x9 0x9'}
  - name: a link fails briefly, and then for long (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 2m30s, alertname: FlotillaLinkBroken, exp_alerts: []}
      - {eval_time: 25m, alertname: FlotillaLinkBroken, exp_alerts: []}
      - eval_time: 12m
        alertname: FlotillaLinkBroken
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla, instance: n2}
            exp_annotations:
              summary: n2 cannot reach a node that is up
              description: Stopping another node can cost the quorum. `flotilla cluster status` names both nodes.
    input_series:
      - {series: 'flotilla_peers_unreachable{instance="n2",job="flotilla"}', values: '0 0 1 0x4 1x9 0x9'}
  - name: retention is paused for a while (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 5m, alertname: FlotillaRetentionPaused, exp_alerts: []}
      - {eval_time: 40m, alertname: FlotillaRetentionPaused, exp_alerts: []}
      - eval_time: 20m
        alertname: FlotillaRetentionPaused
        exp_alerts:
          - exp_labels: {severity: warning, job: flotilla}
            exp_annotations:
              summary: Retention is paused for 2 users
              description: They have an exemption that matches nothing, so their old files stay. The nodes' logs name them.
    input_series:
      - {series: 'flotilla_retention_paused_users{instance="n1",job="flotilla"}', values: '0x9 2x20 0x20'}
      - {series: 'flotilla_retention_paused_users{instance="n2",job="flotilla"}', values: '0x9 2x20 0x20'}
  - name: a busy hook keeps up, and fails once (written series)
    interval: 1m
    alert_rule_test:
      - {eval_time: 15m, alertname: FlotillaHookFailing, exp_alerts: []}
      - {eval_time: 26m, alertname: FlotillaHookFailing, exp_alerts: []}
      - {eval_time: 90m, alertname: FlotillaHookCallsOwed, exp_alerts: []}
    input_series:
      - {series: 'flotilla_action_retries_total{instance="n1",job="flotilla"}', values: '0x9 1x110'}
      - {series: 'flotilla_actions_owed{instance="n1",job="flotilla"}', values: '12x120'}
      - {series: 'flotilla_actions_total{instance="n1",job="flotilla"}', values: '0+600x120'}
