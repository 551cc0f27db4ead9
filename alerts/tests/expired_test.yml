# An expired certificate breaks the scrapes.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster]
evaluation_interval: 15s

tests:
  - name: the pages name the expired certificate
    interval: 15s
    input_series:
      # The certificate expires at 3m. At 10m, a new one is served.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x11 stale _x27 1x4'}
      - {series: 'up{job="edge",instance="n1"}', values: '1x11 0x27 1x4'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="edge",instance="n1"}', values: '180x11 stale _x27 63072000x4'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="edge",instance="n1"}', values: '63072000x11 stale _x27 63072000x4'}
      # A node that crashed before its certificate of an hour was due, and one that was removed from the targets.
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x3 stale'}
      - {series: 'up{job="other",instance="n1"}', values: '1x3 0x40'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="other",instance="n1"}', values: '480x3 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="other",instance="n1"}', values: '3600x3 stale'}
      - {series: 'openclaw_build_info{job="other",instance="n2",node="edge-2",region="eu",cluster="a"}', values: '1x11 stale'}
      - {series: 'up{job="other",instance="n2"}', values: '1x11 stale'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="other",instance="n2"}', values: '180x11 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="other",instance="n2"}', values: '63072000x11 stale'}
      - {series: 'openclaw_build_info{job="other",instance="n3",node="edge-3",region="eu",cluster="a"}', values: '1x44'}
    promql_expr_test:
      - {expr: &paging 'count(ALERTS{alertname="OpenClawCertificateNotRenewed",alertstate="firing"})', eval_time: 45s}
      - {expr: *paging, eval_time: 1m, exp_samples: [{value: 2}]}
      - {expr: *paging, eval_time: 10m}
    alert_rule_test:
      - eval_time: 9m30s
        alertname: OpenClawCertificateNotRenewed
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, edge_cluster: a, severity: critical}
            exp_annotations:
              summary: The certificate of edge-1 has expired
              description: Renew the TLS certificate of node edge-1 (n1) now. With an expired one, neither callers nor Prometheus can connect.
              promised: 1m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcertificatenotrenewed
      - eval_time: 5m
        alertname: OpenClawAbsent
        exp_alerts:
          - exp_labels: {job: edge, edge_cluster: a, severity: critical}
            exp_annotations:
              summary: "No metrics from any node in cluster a of job edge: TLS certificates have expired"
              description: "Prometheus has not scraped any OpenClaw Edge node in cluster a of job edge for a minute. The certificates that it last saw have expired, so callers cannot connect either. Renew them. Other alerts about these nodes cannot fire."
              promised: 2m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawabsent

  - name: a page begins up to a minute after the last scrape, and only for that target
    interval: 15s
    input_series:
      # Each certificate lasts an hour. a/n1 and a/n2 are last scraped at 1m, and would page at 1m45s and 2m15s.
      - {series: 'openclaw_build_info{job="a",instance="n1",node="n1",region="eu",cluster="c"}', values: '1x4 stale'}
      - {series: 'up{job="a",instance="n1"}', values: '1x4 0x11'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n1"}', values: '400x4 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n1"}', values: '3600x4 stale'}
      - {series: 'openclaw_build_info{job="a",instance="n2",node="n2",region="eu",cluster="c"}', values: '1x4 stale'}
      - {series: 'up{job="a",instance="n2"}', values: '1x4 0x11'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n2"}', values: '430x4 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n2"}', values: '3600x4 stale'}
      - {series: 'openclaw_build_info{job="a",instance="n3",node="n3",region="eu",cluster="c"}', values: '1x16'}
      - {series: 'up{job="a",instance="n3"}', values: '1x16'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n3"}', values: '3600x16'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n3"}', values: '3600x16'}
      - {series: 'openclaw_build_info{job="b",instance="n2",node="n2",region="eu",cluster="c"}', values: '1x16'}
      - {series: 'up{job="b",instance="n2"}', values: '1x16'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n2"}', values: '3600x16'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="b",instance="n2"}', values: '3600x16'}
    promql_expr_test:
      - {expr: 'group by (job, instance) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 4m, exp_samples: [{labels: '{job="a",instance="n1"}', value: 1}]}
      # Another alert about the target does not begin the page.
      - expr: 'group by (alertname) (ALERTS{alertname=~"OpenClawNodeDown|OpenClawCertificateNotRenewed",job="a",instance="n2"})'
        eval_time: 4m
        exp_samples: [{labels: '{alertname="OpenClawNodeDown"}', value: 1}]
      - {expr: 'count by (region, edge_cluster) (openclaw:node:certificate_expiry{node!=""})', eval_time: 4m, exp_samples: [{labels: '{region="eu",edge_cluster="c"}', value: 4}]}
