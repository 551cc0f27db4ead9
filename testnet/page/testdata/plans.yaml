limits:
  - {name: credits, capacity: 12, window: lifetime}
  - {name: burst, capacity: 8, window: 2s, on_partition: open}
plans:
  trial: {credits: 1, burst: 4}
  pro: {credits: 1200}
