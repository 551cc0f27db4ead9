# Pending alerts count. Nodes of the jobs named old do not report the lifetime.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster]
evaluation_interval: 2h

tests:
  - name: each target has its own lifetime
    interval: 2h
    input_series:
      # n1 reports it. n2 is renewed at 2h. n3 and n4 first show over 14 days, and n5 less. Job b has them in another order.
      - {series: 'openclaw_build_info{job="a",instance="n1",node="n1",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n1"}', values: '86400x3'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="a",instance="n1"}', values: '7776000x3'}
      - {series: 'openclaw_build_info{job="a",instance="n2",node="n2",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n2"}', values: '86400 266400x2'}
      - {series: 'openclaw_build_info{job="a",instance="n3",node="n3",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n3"}', values: '1296000x3'}
      - {series: 'openclaw_build_info{job="a",instance="n4",node="n4",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n4"}', values: '17280000x3'}
      - {series: 'openclaw_build_info{job="a",instance="n5",node="n5",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="a",instance="n5"}', values: '1123200x3'}
      - {series: 'openclaw_build_info{job="b",instance="n1",node="n1",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n1"}', values: '86400 266400x2'}
      - {series: 'openclaw_build_info{job="b",instance="n2",node="n2",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n2"}', values: '1296000x3'}
      - {series: 'openclaw_build_info{job="b",instance="n3",node="n3",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n3"}', values: '17280000x3'}
      - {series: 'openclaw_build_info{job="b",instance="n4",node="n4",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n4"}', values: '1123200x3'}
      - {series: 'openclaw_build_info{job="b",instance="n5",node="n5",region="eu",cluster="c"}', values: '1x3'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="b",instance="n5"}', values: '86400x3'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="b",instance="n5"}', values: '7776000x3'}
    promql_expr_test:
      - expr: &lifetime 'openclaw:node:certificate_lifetime + 0'
        eval_time: 2h
        exp_samples: &lifetimes
          - {labels: '{job="a",instance="n1"}', value: 7776000}
          - {labels: '{job="a",instance="n2"}', value: 259200}
          - {labels: '{job="a",instance="n3"}', value: 14515200}
          - {labels: '{job="a",instance="n4"}', value: 17280000}
          - {labels: '{job="a",instance="n5"}', value: 1123200}
          - {labels: '{job="b",instance="n1"}', value: 259200}
          - {labels: '{job="b",instance="n2"}', value: 14515200}
          - {labels: '{job="b",instance="n3"}', value: 17280000}
          - {labels: '{job="b",instance="n4"}', value: 1123200}
          - {labels: '{job="b",instance="n5"}', value: 7776000}
      - {expr: *lifetime, eval_time: 6h, exp_samples: *lifetimes}
      - {expr: 'count(openclaw:node:certificate_lifetime)', eval_time: 28h, exp_samples: [{value: 10}]}
      - {expr: *lifetime, eval_time: 32h}

  - name: long certificates warn weeks ahead, and page days ahead
    interval: 2h
    input_series:
      # All expire after 32 days. The lifetimes are two years, 60 days and seven days.
      - {series: 'openclaw_build_info{job="years",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x384'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="years",instance="n1"}', values: '2764800x384'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="years",instance="n1"}', values: '63072000x384'}
      - {series: 'openclaw_build_info{job="months",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x384'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="months",instance="n1"}', values: '2764800x384'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="months",instance="n1"}', values: '5184000x384'}
      - {series: 'openclaw_build_info{job="week",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x384'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="week",instance="n1"}', values: '2764800x384'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="week",instance="n1"}', values: '604800x384'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x384'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="old",instance="n1"}', values: '2764800x384'}
    promql_expr_test:
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 48h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 50h, exp_samples: [{labels: '{job="years"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 96h, exp_samples: [{labels: '{job="years"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 98h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 528h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 530h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 720h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 722h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="months"}', value: 1}, {labels: '{job="week"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 600h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 602h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 648h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 650h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 754h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 756h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="months"}', value: 1}, {labels: '{job="week"}', value: 1}]}

  - name: short certificates are silent until a renewal is missed
    interval: 2h
    input_series:
      # Certificates of 24 hours are renewed after 16 h and 32 h. The last expires at 56h. old-switched had one of two years first.
      - {series: 'openclaw_build_info{job="day",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x28'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="day",instance="n1"}', values: '86400x7 144000x7 201600x12'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x28'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="old",instance="n1"}', values: '86400x7 144000x7 201600x12'}
      - {series: 'openclaw_build_info{job="old-switched",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x28'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="old-switched",instance="n1"}', values: '63072000x7 144000x7 201600x12'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="day",instance="n1"}', values: '86400x28'}
    promql_expr_test:
      # The first certificate of old may be the end of a long one.
      - {expr: 'group by (job, severity) (count_over_time(ALERTS{alertname=~"OpenClawCertificateExpiring|OpenClawCertificateNotRenewed"}[53h]))', eval_time: 52h, exp_samples: [{labels: '{job="old",severity="warning"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 16h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 52h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 54h, exp_samples: [{labels: '{job="day"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="old-switched"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 54h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 56h, exp_samples: [{labels: '{job="day"}', value: 1}, {labels: '{job="old"}', value: 1}, {labels: '{job="old-switched"}', value: 1}]}

  - name: a certificate of 90 days that is renewed after 60 is silent
    interval: 2h
    input_series:
      - {series: 'openclaw_build_info{job="new",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x36'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="new",instance="n1"}', values: '2505600x11 7862400x24'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x36'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="old",instance="n1"}', values: '2505600x11 7862400x24'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="new",instance="n1"}', values: '7776000x36'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname=~"OpenClawCertificateExpiring|OpenClawCertificateNotRenewed"}[73h])', eval_time: 72h}
