# Pending alerts count.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster]
evaluation_interval: 2h

tests:
  - name: each target has its own lifetime
    interval: 2h
    input_series:
      # At 2h, a/n1 gets a shorter certificate in a pod with another label, and a/n2 and b/n1 are down.
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n1",pod="1"}', values: '7776000 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n1",pod="2"}', values: '_ 86400'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n2"}', values: '259200 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="b",instance="n1"}', values: '604800 stale'}
    promql_expr_test:
      - expr: 'openclaw:node:certificate_lifetime + 0'
        eval_time: 2h
        exp_samples:
          - {labels: '{job="a",instance="n1"}', value: 86400}
          - {labels: '{job="a",instance="n2"}', value: 259200}
          - {labels: '{job="b",instance="n1"}', value: 604800}
      - {expr: 'count(openclaw:node:certificate_lifetime)', eval_time: 22h, exp_samples: [{value: 3}]}
      - {expr: 'count(openclaw:node:certificate_lifetime)', eval_time: 28h}

  - name: a certificate is remembered for a day after its last scrape
    interval: 2h
    input_series:
      # From 2h on, a/n1 and b/n2 are down, and a/n2 is no longer a target.
      - {series: 'openclaw_build_info{job="a",instance="n1",node="n1",region="eu",cluster="c"}', values: '1 stale'}
      - {series: 'up{job="a",instance="n1"}', values: '1 0x13'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n1"}', values: '7776000 stale'}
      - {series: 'openclaw_build_info{job="a",instance="n2",node="n2",region="eu",cluster="c"}', values: '1 stale'}
      - {series: 'up{job="a",instance="n2"}', values: '1 stale'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n2"}', values: '7776000 stale'}
      - {series: 'openclaw_build_info{job="a",instance="n3",node="n3",region="eu",cluster="c"}', values: '1x13'}
      - {series: 'up{job="a",instance="n3"}', values: '1x13'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n3"}', values: '7776000x13'}
      - {series: 'openclaw_build_info{job="b",instance="n1",node="n1",region="eu",cluster="c"}', values: '1x13'}
      - {series: 'up{job="b",instance="n1"}', values: '1x13'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n1"}', values: '7776000x13'}
      - {series: 'openclaw_build_info{job="b",instance="n2",node="n2",region="eu",cluster="c"}', values: '1 stale'}
      - {series: 'up{job="b",instance="n2"}', values: '1 0x13'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n2"}', values: '7776000 stale'}
      # b/n3 runs without TLS from 2h on, and is down from 24h on.
      - {series: 'openclaw_build_info{job="b",instance="n3",node="n3",region="eu",cluster="c"}', values: '1x11 stale'}
      - {series: 'up{job="b",instance="n3"}', values: '1x11 0x1'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n3"}', values: '7776000 stale'}
    promql_expr_test:
      - expr: &expiries 'group by (job, instance) (openclaw:node:certificate_expiry)'
        eval_time: 22h
        exp_samples:
          - {labels: '{job="a",instance="n1"}', value: 1}
          - &a3 {labels: '{job="a",instance="n3"}', value: 1}
          - &b1 {labels: '{job="b",instance="n1"}', value: 1}
          - {labels: '{job="b",instance="n2"}', value: 1}
      - {expr: *expiries, eval_time: 26h, exp_samples: [*a3, *b1]}

  - name: the last two days warn only if the certificate lasts over six days
    interval: 2h
    input_series:
      # Both have 46 hours left.
      - {series: 'openclaw_build_info{job="a",instance="six",node="six",region="eu",cluster="c"}', values: '1'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="six"}', values: '165600'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="six"}', values: '518400'}
      - {series: 'openclaw_build_info{job="a",instance="seven",node="seven",region="eu",cluster="c"}', values: '1'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="seven"}', values: '165600'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="seven"}', values: '604800'}
    promql_expr_test:
      - {expr: 'group by (instance) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 0s, exp_samples: [{labels: '{instance="seven"}', value: 1}]}

  - name: short certificates are silent until a renewal is missed
    interval: 2h
    input_series:
      # Certificates of 24 hours are renewed after 16 h and 32 h. The last expires at 56h.
      - {series: 'openclaw_build_info{job="day",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x28'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="day",instance="n1"}', values: '86400x7 144000x7 201600x12'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="day",instance="n1"}', values: '86400x28'}
    promql_expr_test:
      - {expr: 'group by (job, severity) (count_over_time(ALERTS{alertname=~"OpenClawCertificateExpiring|OpenClawCertificateNotRenewed"}[53h]))', eval_time: 52h}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 16h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 52h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 54h, exp_samples: [{labels: '{job="day"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 54h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 56h, exp_samples: [{labels: '{job="day"}', value: 1}]}
