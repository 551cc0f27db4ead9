# Certificates that last for weeks, in steps of 12 hours to keep the evaluations few.
# Pending alerts count.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster]
evaluation_interval: 12h

tests:
  - name: long certificates warn weeks ahead, and page days ahead
    interval: 12h
    input_series:
      # All expire after 32 days. The lifetimes are two years, 60 days and seven days.
      - {series: 'openclaw_build_info{job="years",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x64'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="years",instance="n1"}', values: '2764800x64'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="years",instance="n1"}', values: '63072000x64'}
      - {series: 'openclaw_build_info{job="months",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x64'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="months",instance="n1"}', values: '2764800x64'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="months",instance="n1"}', values: '5184000x64'}
      - {series: 'openclaw_build_info{job="week",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x64'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="week",instance="n1"}', values: '2764800x64'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="week",instance="n1"}', values: '604800x64'}
    promql_expr_test:
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 48h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 60h, exp_samples: [{labels: '{job="years"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 528h, exp_samples: [{labels: '{job="years"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 540h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 720h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateExpiring"})', eval_time: 732h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="months"}', value: 1}, {labels: '{job="week"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 600h, exp_samples: []}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 612h, exp_samples: [{labels: '{job="years"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 648h, exp_samples: [{labels: '{job="years"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 660h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 744h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="months"}', value: 1}]}
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawCertificateNotRenewed"})', eval_time: 756h, exp_samples: [{labels: '{job="years"}', value: 1}, {labels: '{job="months"}', value: 1}, {labels: '{job="week"}', value: 1}]}

  - name: a certificate of 90 days that is renewed after 60 is silent
    interval: 12h
    input_series:
      - {series: 'openclaw_build_info{job="new",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x6'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="new",instance="n1"}', values: '2505600x1 7862400x4'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="new",instance="n1"}', values: '7776000x6'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname=~"OpenClawCertificateExpiring|OpenClawCertificateNotRenewed"}[73h])', eval_time: 72h}
