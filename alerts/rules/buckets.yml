# Token bucket alerts: low refill, denied requests, overflow buckets, and Envoy requests that nothing limits.
#
# The annotation "promised" is the longest delay before an alert fires, from when Prometheus first sees the problem.
# A restart hides most problems for a few minutes, so the alerts that page have keep_firing_for.
groups:
  - name: openclaw-buckets
    interval: 15s
    rules:
      # Compares the refill rate, not the tokens added: a full, idle bucket gains no tokens but is healthy.
      - alert: OpenClawTokenBucketRefillLow
        expr: |
          (
            avg_over_time(openclaw_token_bucket_refill_rate[1m])
              < 0.2 * avg_over_time(openclaw_token_bucket_config_refill_rate[1m])
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:loading
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Refill of limit {{ $labels.bucket }} is critically low on {{ $labels.node }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}, region {{ $labels.region }}) is refilling limit {{ $labels.bucket }} at {{ printf \"%.3g\" $value }} tokens per second, less than 20% of the configured rate. It cannot reach a majority of the cluster, or refill has stopped."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketrefilllow

      # Switches the backup buckets, and notifies nobody. It has neither the name nor the labels by which a page is silenced, because
      # a silence holds back webhooks too. A node forgets the switch when it restarts, so "started" then makes a new alert.
      - alert: OpenClawFailover
        expr: |
          count_values by (namespace, node, failover_cluster) ("started", label_replace(
            (last_over_time(process_start_time_seconds[1m]) or on (job, instance) 0 * openclaw:node:info_with_namespace)
              * on (job, instance) group_left (node, edge_cluster) openclaw:node:info_with_namespace
              and on (job, instance) ALERTS{alertname="OpenClawTokenBucketRefillLow",alertstate="firing"},
            "failover_cluster", "$1", "edge_cluster", "(.*)"
          ))
        for: 0s
        labels:
          severity: none
          failover: backup
        annotations:
          summary: "{{ $labels.node }} should use its backup buckets"
          description: "Refill is low on node {{ $labels.node }} of cluster {{ $labels.failover_cluster }}. This alert is meant for the webhook that turns on that node's backup buckets. If it reaches a person, Alertmanager has no route to the node."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawfailover

      # Evaluated per instance, because a cluster-wide ratio would hide one failing node behind busy ones.
      # The floor of 0.1 per second ignores a few denials during low traffic. Requests of banned clients count only
      # if they are nearly all, as when the address of a CDN is banned.
      - alert: OpenClawTokenBucketRejectionSpike
        expr: |
          (
            openclaw:node:ban_rate / openclaw:node:caller_request_rate > 0.9
              and on (job) sum by (job) (openclaw:node:ban_rate) > 5
              or
            (openclaw:node:caller_denial_rate - openclaw:node:ban_rate > 0.1)
              / (openclaw:node:caller_request_rate - openclaw:node:ban_rate) > 0.05
          ) * on (job, instance) group_left (node, region, edge_cluster, namespace) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests are denied on {{ $labels.node }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) is denying {{ $value | humanizePercentage }} of its requests. Limit with the most denials: {{ with printf \"topk(1, openclaw:bucket:denial_rate{job='%[1]s',instance='%[2]s'} unless on (job, instance, bucket) (openclaw_token_bucket_counted_total unless on (job, instance) openclaw:node:ban_rate / openclaw:node:caller_request_rate > 0.9))\" $labels.job $labels.instance | query }}{{ . | first | label \"bucket\" }}{{ with . | first | label \"reason\" }} ({{ . }}){{ end }}{{ else }}unknown{{ end }}."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketrejectionspike

      # A sum below one token means that every bucket in use is empty, with the rest of its spending chain. The second
      # condition ignores limits that nobody runs into, and the last two ignore rules and bans, which deny by design.
      # With a scrape interval above 30s the window can be empty, so the last sample is the fallback.
      - alert: OpenClawTokenBucketEmpty
        expr: |
          (
            (max_over_time(openclaw_token_bucket_spendable_tokens[30s]) or openclaw_token_bucket_spendable_tokens) < 1
            and
            sum without (reason, result) (
              rate(openclaw_denials_total{reason="rate_limited"}[2m])
                or rate(openclaw_token_bucket_takes_total{result="backup"}[2m])
            ) > 0
            unless
            last_over_time(openclaw_token_bucket_capacity_tokens[2m]) == 0
            unless
            last_over_time(openclaw_token_bucket_counted_total[2m])
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "Limit {{ $labels.bucket }} is exhausted on {{ $labels.node }}"
          description: "All buckets in use for limit {{ $labels.bucket }} have been empty for 30 seconds on node {{ $labels.node }} ({{ $labels.instance }}). Requests are being denied."
          promised: 30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketempty

      # "for" is longer than the window, so a single overflow does not fire the alert.
      - alert: OpenClawTokenBucketOverflowInUse
        expr: |
          (sum without (result) (rate(openclaw_token_bucket_takes_total{result="overflow"}[3m])) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "New keys of limit {{ $labels.bucket }} share overflow buckets on {{ $labels.node }}"
          description: "Limit {{ $labels.bucket }} has {{ if printf \"openclaw_memory_closed_buckets{job='%s',instance='%s',bucket='%s'}\" $labels.job $labels.instance $labels.bucket | query }}been closed by --max-memory{{ else }}reached max_buckets{{ end }} on node {{ $labels.node }} ({{ $labels.instance }}). New keys share overflow buckets ({{ printf \"%.3g\" $value }} requests per second) and limit each other. Either clients are sending a flood of distinct keys, or {{ if printf \"openclaw_memory_closed_buckets{job='%s',instance='%s',bucket='%s'}\" $labels.job $labels.instance $labels.bucket | query }}the node needs more memory{{ else }}max_buckets is too small{{ end }}."
          promised: 4m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketoverflowinuse

      # Three refreshes in a row have failed, or the node has never had the keys. A restart with older keys ends within "for".
      - alert: OpenClawJWTKeysStale
        expr: |
          (openclaw_jwt_keys_age_seconds > 900) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} cannot fetch the keys for JWTs"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has not fetched the issuer's keys in the last 15 minutes. Tokens that need a newer key count as anonymous."
          promised: 18m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawjwtkeysstale

      # Only correctly signed tokens that have not expired are compared, so nobody can raise or silence the alert with forged ones.
      # "for" is longer than the window, so a stray token on an idle node does not fire it.
      - alert: OpenClawJWTMismatch
        expr: |
          (
            rate(openclaw_jwt_foreign_tokens_total[3m]) > ignoring (result) rate(openclaw_jwt_tokens_total{result="valid"}[3m])
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} does not accept the issuer or audience of most JWTs"
          description: "Most correctly signed tokens on node {{ $labels.node }} ({{ $labels.instance }}) have an iss or aud that is not in its config. Their users count as anonymous."
          promised: 7m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawjwtmismatch

      # Some requests without a rule are normal, so one match of any kind silences the alert. Evaluated per instance,
      # because each node reads the rules from its own file. "for" is longer than the window, so a stray request does not fire it.
      - alert: OpenClawEnvoyNoRuleMatches
        expr: |
          (
            sum by (job, instance) (rate(openclaw_envoy_unlimited_requests_total{reason="no_rule"}[3m])) > 0
              unless on (job, instance)
            (rate(openclaw_envoy_descriptors_total[3m]) or rate(openclaw_envoy_unlimited_requests_total{reason="exempt"}[3m])) > 0
          ) * on (job, instance) group_left (node, region, edge_cluster, namespace) openclaw:node:info_with_namespace
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "No Envoy request matches a rule on {{ $labels.node }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) receives {{ printf \"%.3g\" $value }} requests per second from Envoy, and none matches a rule of its config. All of them are allowed without a limit."
          promised: 7m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawenvoynorulematches
