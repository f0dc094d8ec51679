# Alerts for a Flotilla cluster. Expects the job's name to be `flotilla`, one target per node.
# How to scrape, and what each metric means: docs/metrics.md. What to do: docs/troubleshooting.md.
groups:
  - name: flotilla-availability
    rules:
      - alert: FlotillaNodeDown
        expr: up{job="flotilla"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: The node answers no scrape. The cluster serves as long as a majority does.
      - alert: FlotillaQuorumLost
        # A leader that is left alone goes on naming itself, but no node keeps a lease. One that cannot be scraped has none here.
        expr: max by (job) (flotilla_lease_remaining_seconds{job="flotilla"} or up{job="flotilla"} * 0) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No node has a lease
          description: Logins and changes are refused, and all sessions have ended. Bring a majority of the nodes back.
      - alert: FlotillaQuorumAtRisk
        expr: >-
          sum by (job) (flotilla_raft_is_voter{job="flotilla"})
          == floor(max by (job) (flotilla_raft_voters{job="flotilla"}) / 2) + 1
          and on (job) max by (job) (flotilla_raft_voters{job="flotilla"}) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: One more lost node stops the cluster
          description: Only just a majority of the voters is up.
      - alert: FlotillaLinkBroken
        expr: flotilla_peers_unreachable{job="flotilla"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a node that is up"
          description: Stopping another node can cost the quorum. `flotilla cluster status` names both nodes.
      - alert: FlotillaLeaseNearEnd
        expr: flotilla_lease_remaining_seconds{job="flotilla"} < 2
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not keep its lease"
          description: Its renewals do not get through ({{ $value | humanizeDuration }} left). When the lease runs out, the node ends its sessions.
      - alert: FlotillaLeasesLost
        expr: increase(flotilla_raft_leases_lost_total{job="flotilla"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost its lease"
          description: The node ended all its sessions. Look for pauses, full disks and network faults at that time.
      - alert: FlotillaNotReady
        expr: flotilla_ready{job="flotilla"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes no logins"
          description: Its /readyz names the reasons.
      - alert: FlotillaPanic
        expr: increase(flotilla_panics_total{job="flotilla",in=""}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had a panic"
          description: A bug; the log has a line with sender "panic". Please report it.

  - name: flotilla-quota
    rules:
      - alert: FlotillaQuotaMismatch
        expr: max by (job) (flotilla_quota_marked_accounts{job="flotilla"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} quota counters count more than is stored"
          description: They wait for a scan, which runs when the home or folder is idle. `flotilla quota scan USER` asks for one.
      - alert: FlotillaQuotaUncertain
        expr: max by (job) (flotilla_quota_uncertain_accounts{job="flotilla"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} quota counters block uploads until a scan"
          description: Their usage is not known. `flotilla quota scan USER` asks for a scan.

  - name: flotilla-storage
    rules:
      - alert: FlotillaDiskFilling
        expr: flotilla_folder_available_bytes{job="flotilla"} / flotilla_folder_size_bytes{job="flotilla"} < 0.10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.folder }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} left"
          description: Uploads fail when it is full; with folder "data" the node leaves the cluster.
      - alert: FlotillaDiskFull
        expr: flotilla_folder_available_bytes{job="flotilla"} / flotilla_folder_size_bytes{job="flotilla"} < 0.02
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.folder }} on {{ $labels.instance }} is full"
          description: Uploads fail; with folder "data" the node leaves the cluster until there is room.
      - alert: FlotillaStorageRefused
        expr: flotilla_storage_refused{job="flotilla"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses the storage {{ $labels.storage }}"
          description: It is not there, or carries another cluster's marker. Is the share mounted?
      - alert: FlotillaStorageUnwritable
        expr: flotilla_storage_unwritable{job="flotilla"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The storage {{ $labels.storage }} takes no upload from {{ $labels.instance }}
          description: It may be read-only, full or out of inodes. `flotilla cluster status` says why.
      - alert: FlotillaMountOptionMissing
        expr: flotilla_mount_option_missing{job="flotilla"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} mounts the storage {{ $labels.storage }} without {{ $labels.option }}"
          description: "Without it, {{ $labels.harm }}. Mount the share anew with that option."
      - alert: FlotillaRetentionPaused
        expr: max by (job) (flotilla_retention_paused_users{job="flotilla"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Retention is paused for {{ $value }} users"
          description: They have an exemption that matches nothing, so their old files stay. The nodes' logs name them.

  - name: flotilla-history
    rules:
      - alert: FlotillaArchiveFailing
        expr: flotilla_history_failing{job="flotilla"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its archive of events"
          description: Transfers go on. `flotilla cluster status` on that node says why.
      - alert: FlotillaArchiveDamaged
        # A node checks its archive at its start, so the first scrape may already show damage.
        expr: >-
          increase(flotilla_history_damaged_total{job="flotilla"}[1h]) > 0
          or flotilla_history_damaged_total{job="flotilla"} > 0 unless flotilla_history_damaged_total{job="flotilla"} offset 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found damage in its archive of events"
          description: It fetches the lost events from its peers. Its log names the file. Check the disk.
      - alert: FlotillaEventsMissing
        expr: flotilla_history_missing_events{job="flotilla"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} events"
          description: No peer has supplied them yet. Start the nodes that are down. A search names what no node has.
      - alert: FlotillaArchiveNearSizeLimit
        expr: max_over_time(flotilla_history_bytes{job="flotilla"}[1d]) / flotilla_history_max_bytes{job="flotilla"} > 0.9
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.instance }} is at or near its size limit"
          description: At the limit, events are removed before history.keep_days. Raise history.max_mib, or keep fewer days.

  - name: flotilla-hooks
    rules:
      - alert: FlotillaHookFailing
        expr: sum by (job) (increase(flotilla_action_retries_total{job="flotilla"}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Hook calls keep failing"
          description: They are retried for actions.retry_seconds. The log lines with sender "action" say why.
      - alert: FlotillaHookCallsOwed
        # A busy cluster always owes a few calls, so the count is compared with the calls that end.
        expr: >-
          max by (job) (flotilla_actions_owed{job="flotilla"}) > 0 unless
          max by (job) (flotilla_actions_owed{job="flotilla"}) <= sum by (job) (increase(flotilla_actions_total{job="flotilla"}[1h]))
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} hook calls are pending"
          description: That is more than ended in the last hour. The hook is down or too slow. See `flotilla action list`.
      - alert: FlotillaHookCallsGivenUp
        expr: max by (job) (flotilla_actions_given_up{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} hook calls were given up"
          description: See `flotilla action list --given-up`, then resend or dismiss them.
      - alert: FlotillaAutomationJobsGivenUp
        expr: max by (job) (flotilla_automation_jobs_given_up{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs of automations were given up"
          description: See `flotilla automation list` and `show`, then resend or dismiss them.
      - alert: FlotillaAutomationJobsStuck
        expr: max by (job) (flotilla_automation_jobs_stuck{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs of automations are stuck"
          description: See `flotilla automation list`. A failed job holds the later files of its folder until you resend or dismiss it.
      - alert: FlotillaAutomationStopped
        expr: max by (job) (flotilla_automations_stopped{job="flotilla"}) > 0 or max by (job) (flotilla_removals_stopped{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: A restore has stopped automations or removals
          description: Check the retention rules, and run `flotilla cluster allow-removals`. For each automation, use `flotilla automation run`, and then `update --enable` or `update --disable`.
      - alert: FlotillaTokenEnds
        expr: max by (job, token) (flotilla_token_ends_seconds{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The token {{ $labels.token }} ends at {{ $value | humanizeTimestamp }}"
          description: A person has made it after a sign-on. Replace it, remove it, or run `flotilla token keep` on a node.
      - alert: FlotillaAutomationMailRefused
        expr: max by (job) (flotilla_automation_addresses_refused{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} addresses did not get the mail of an automation"
          description: See `flotilla automation list`, and correct the addresses.
      - alert: FlotillaClockJumped
        expr: max by (job) (flotilla_clock_jump_seconds{job="flotilla"}) > 3600
        labels: {severity: warning}
        annotations:
          summary: "The clock has jumped {{ $value }} seconds ahead"
          description: Check the nodes' clocks. Retention accepts the new time after a day. The downtime of the whole cluster shows as such a jump too.
      - alert: FlotillaAutomationUserRemoved
        expr: max by (job) (flotilla_automation_users_removed{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: Automations name {{ $value }} users that were removed
          description: See `flotilla automation list`. Adopt the new user of that name, or change or remove the automation.
      - alert: FlotillaExpectedFileMissing
        expr: max by (job) (flotilla_automation_deadlines_missed{job="flotilla"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} expected files have not come"
          description: See `flotilla automation expected`.

  - name: flotilla-imports
    rules:
      - alert: FlotillaImportStopped
        expr: max by (job) (flotilla_imports_stopped{job="flotilla"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The imports from {{ $value }} sources have stopped"
          description: No revocation arrives. Start the import again, or retire it with `flotilla import unfollow`.
      - alert: FlotillaImportSuspendedUsers
        expr: max by (job) (flotilla_import_suspended_users{job="flotilla"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Imports or directories have suspended {{ $value }} users"
          description: A held field has changed at its source, or a revocation cannot be applied. They cannot log in. The console names them and says why.
      - alert: FlotillaImportFailing
        expr: max by (job) (flotilla_imports_failing{job="flotilla"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The imports from {{ $value }} sources fail"
          description: Changes at the source may not arrive, and that includes revocations. `flotilla import list` says why.

  - name: flotilla-certificates
    rules:
      - alert: FlotillaCertificateExpires
        expr: flotilla_certificate_expires_seconds{job="flotilla"} - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          description: Replace the files and send SIGHUP (admin), or look why the node does not renew its own (peer).
      - alert: FlotillaCertificateExpired
        expr: flotilla_certificate_expires_seconds{job="flotilla"} < time()
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has expired"
          description: Peers (peer) or administration (admin) refuse it.
