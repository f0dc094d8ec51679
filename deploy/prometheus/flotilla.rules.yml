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
          description: Logins and changes are refused, and all sessions were cut. Bring a majority of the nodes back.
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
      - alert: FlotillaLeaseNearEnd
        expr: flotilla_lease_remaining_seconds{job="flotilla"} < 2
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not keep its lease"
          description: Its renewals do not get through ({{ $value | humanizeDuration }} left). When it ends the node's sessions are cut.
      - alert: FlotillaLeasesLost
        expr: increase(flotilla_raft_leases_lost_total{job="flotilla"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost its lease"
          description: All its sessions were cut. Look for pauses, full disks and broken links at that time.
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
          summary: "{{ $value }} accounts count more than they store"
          description: They wait for a scan, which runs when an account is idle. `flotilla quota scan USER` asks for one.
      - alert: FlotillaQuotaUncertain
        expr: max by (job) (flotilla_quota_uncertain_accounts{job="flotilla"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} accounts take no uploads before a scan"
          description: Their use is not known. `flotilla quota scan USER` asks for a scan.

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
