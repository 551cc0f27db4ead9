# Alertmanager configuration for OpenClaw Edge. Requires Alertmanager 0.25 or later.
#
# Replace the node names and the "example" addresses with yours. Put each secret in the file that its
# *_file setting names, without a trailing newline. Then run: amtool check-config alertmanager.yml
#
#   Alert                      Receiver     Destination
#   OpenClawWatchdog           deadman      a dead man's switch, which pages when notifications stop
#   OpenClawFailover, node=N   failover-N   POST /-/failover on node N
#   severity=critical          page         PagerDuty, Slack and email
#   everything else            tell         Slack
#
# An existing Alertmanager needs only the first route, with the receivers, inhibit rules and templates.
# See "Merge into an existing Alertmanager" in cmd/openclaw-edge/docs/operations/monitoring.md.
global:
  resolve_timeout: 5m
  slack_api_url_file: /etc/alertmanager/secrets/slack_url
  smtp_smarthost: smtp.example:587
  smtp_from: openclaw@example
  smtp_auth_username: openclaw@example
  smtp_auth_password_file: /etc/alertmanager/secrets/smtp_password

templates: [templates/*.tmpl]

route:
  receiver: tell
  group_by: [alertname, job, edge_cluster]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 4h
  routes:
  # All of our alerts, and no others. The settings are repeated so that this route inherits nothing
  # from the root of another Alertmanager.
  - matchers: [alertname =~ "OpenClaw.*"]
    receiver: tell
    group_by: [alertname, job, edge_cluster]
    group_wait: 10s
    group_interval: 1m
    repeat_interval: 4h
    routes: &openclaw
    - matchers: [alertname = OpenClawWatchdog]
      receiver: deadman
      group_wait: 0s
      group_interval: 30s
      repeat_interval: 1m

    # Backup buckets are switched per node, so each node has its own receiver. A node's alerts form one group: the
    # webhook enables its backup buckets while any of them fires, and disables them when all have resolved.
    # The switch expires after an hour, so repeat_interval must be shorter than that.
    - matchers: [failover = backup, node = edge-1]
      receiver: failover-edge-1
      group_by: &failover [job, node]
      group_wait: 0s
      group_interval: 15s
      repeat_interval: 30m
      continue: true
    - matchers: [failover = backup, node = edge-2]
      receiver: failover-edge-2
      group_by: *failover
      group_wait: 0s
      group_interval: 15s
      repeat_interval: 30m
      continue: true
    - matchers: [failover = backup, node = edge-3]
      receiver: failover-edge-3
      group_by: *failover
      group_wait: 0s
      group_interval: 15s
      repeat_interval: 30m
      continue: true

    # A partition or a lost majority is one incident for each cluster, together with its symptoms. Other critical
    # alerts, such as those about data, have their own, so that they cannot hide in one that is already open.
    - matchers: [alertname =~ "OpenClawRegionCutOff|OpenClawMajorityLost|OpenClawClusterSplit|OpenClawNotReady|OpenClawTokenBucketRefillLow|OpenClawStrictUnavailable|OpenClawStrictUndecided"]
      receiver: page
      group_by: [job, edge_cluster]
      group_wait: 30s # with a long scrape interval, a symptom can fire just before its cause

    # After a lost region, the loss of another one or of the majority must page again.
    - matchers: [alertname = OpenClawRegionLost]
      receiver: page
      group_by: [alertname, job, edge_cluster, region]

    - matchers: [severity = critical]
      receiver: page

  # Any other alert takes the same routes, so it pages if it is critical. Do not merge this one.
  - routes: *openclaw

# An alert for a cause inhibits the alerts for its symptoms, on the same node or in the same cluster. Do not
# inhibit an alert that has the failover label: the node's backup buckets would not be enabled.
inhibit_rules:
  - source_matchers: [alertname = OpenClawAbsent]
    target_matchers: [alertname =~ "OpenClawNodeDown|OpenClawLinkFailing"]
    equal: [job, edge_cluster]
  - source_matchers: [alertname =~ "OpenClawAbsent|OpenClawRegionCutOff|OpenClawMajorityLost"]
    target_matchers: [alertname = OpenClawNoSpareVoter]
    equal: [job, edge_cluster]
  - source_matchers: [alertname = OpenClawNodeDown]
    target_matchers: [alertname = OpenClawMembersMissing]
    equal: [job, edge_cluster]
  - source_matchers: [alertname =~ "OpenClawRegionCutOff|OpenClawRegionLost|OpenClawMajorityLost"]
    target_matchers: [alertname =~ "OpenClawMembersMissing|OpenClawLinkFailing"]
    equal: [job, edge_cluster]
  - source_matchers: [alertname = OpenClawClusterSplit]
    target_matchers: [alertname =~ "OpenClawMembersMissing|OpenClawLinkFailing|OpenClawNodesDisagree"]
    equal: [job, instance]
  - source_matchers: [alertname = OpenClawMembersMissing]
    target_matchers: [alertname = OpenClawLinkFailing]
    equal: [job, instance]
  - source_matchers: [alertname = OpenClawTokenBucketRefillLow]
    target_matchers: [alertname =~ "OpenClawNotReady|OpenClawTokenBucketEmpty|OpenClawTokenBucketRejectionSpike"]
    equal: [job, instance]
  - source_matchers: [alertname =~ "OpenClawTokenBucketEmpty|OpenClawStrictLimitFull"]
    target_matchers: [alertname = OpenClawTokenBucketRejectionSpike]
    equal: [job, instance]
  - source_matchers: [alertname = OpenClawStrictLimitFull]
    target_matchers: [alertname = OpenClawLimitNearlyFull]
    equal: [job, instance, bucket]
  - source_matchers: [alertname = OpenClawTokenBucketOverflowInUse]
    target_matchers: [alertname = OpenClawGossipFramesDropped, reason = no_memory]
    equal: [job, edge_cluster]
  - source_matchers: [alertname = OpenClawCertificateNotRenewed]
    target_matchers: [alertname = OpenClawCertificateExpiring]
    equal: [job, instance]
  - source_matchers: [alertname = OpenClawReloadFailed]
    target_matchers: [alertname = OpenClawConfigDrift]
    equal: [job, instance]
  - source_matchers: [alertname = OpenClawSnapshotTooOld]
    target_matchers: [alertname =~ "OpenClawStoreFallbackActive|OpenClawStoreFallbackFailing|OpenClawStoreDegraded|OpenClawReconcileStale"]
    equal: [job, instance]
  - source_matchers: [alertname = OpenClawStoreFallbackFailing]
    target_matchers: [alertname = OpenClawReconcileStale]
    equal: [job, instance]

receivers:
  - name: tell
    slack_configs:
      - &slack
        channel: "#openclaw"
        send_resolved: true
        color: '{{ template "openclaw.color" . }}'
        title: '{{ template "openclaw.title" . }}'
        title_link: '{{ template "openclaw.runbook" . }}'
        text: '{{ template "openclaw.text" . }}'
        fallback: '{{ template "openclaw.title" . }}'

  - name: page
    pagerduty_configs:
      - routing_key_file: /etc/alertmanager/secrets/pagerduty_key
        send_resolved: true
        severity: critical
        description: '{{ template "openclaw.title" . }}'
        client: OpenClaw Edge
        client_url: '{{ template "openclaw.runbook" . }}'
        details: {alerts: '{{ template "openclaw.text" . }}'}
    slack_configs: [*slack]
    email_configs:
      - to: oncall@example
        send_resolved: true
        headers: {Subject: '{{ template "openclaw.title" . }}'}
        html: '{{ template "openclaw.html" . }}'
        text: '{{ template "openclaw.text" . }}'

  - name: deadman
    webhook_configs:
      - url: https://deadman.example/openclaw
        http_config: {authorization: {credentials_file: /etc/alertmanager/secrets/deadman_token}}
        send_resolved: false

  # openclaw_admin_token holds the operator token that the nodes read from the variable named by admin.token_env.
  - name: failover-edge-1
    webhook_configs:
      - url: http://edge-1.example:8080/-/failover
        http_config: &admin {authorization: {credentials_file: /etc/alertmanager/secrets/openclaw_admin_token}}
  - name: failover-edge-2
    webhook_configs:
      - url: http://edge-2.example:8080/-/failover
        http_config: *admin
  - name: failover-edge-3
    webhook_configs:
      - url: http://edge-3.example:8080/-/failover
        http_config: *admin
