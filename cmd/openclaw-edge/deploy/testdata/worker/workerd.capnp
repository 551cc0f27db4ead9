using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "stories", worker = (
      modules = [
        (name = "worker.js", esModule = embed "worker.js"),
        (name = "stream.js", esModule = embed "stream.js"),
        (name = "openclaw-edge.js", esModule = embed "openclaw-edge.js"),
      ],
      compatibilityDate = "2026-11-01",
      bindings = [(name = "BACKUP", service = (name = "stories", entrypoint = "Backup"))],
    )),
    (name = "example", worker = (
      modules = [
        (name = "example.js", esModule = embed "example.js"),
        (name = "openclaw-edge.js", esModule = embed "openclaw-edge.js"),
      ],
      compatibilityDate = "2026-11-01",
      bindings = [
        (name = "OPENCLAW_API_TOKEN", text = "of-the-workers-test"),
        (name = "BACKUP", service = (name = "stories", entrypoint = "Backup")),
      ],
    )),
    (name = "internet", network = (allow = ["private", "local"])), # the nodes are on loopback
  ],
  sockets = [
    (name = "stories", service = "stories", http = ()),
    (name = "example", service = "example", http = ()),
  ],
);
