import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

test("a backlog of attempts that time out lets the process exit", () => {
  const program = `
    import { Backlog } from "./src/backlog.js";
    import { UnavailableError } from "./src/errors.js";
    let attempts = 0;
    Date.now = () => attempts * 1000;
    const backlog = new Backlog(() => {});
    for (let i = 0; i < 100; i++) {
      backlog.add(async () => {
        await new Promise((resolve) => setTimeout(resolve, 1));
        attempts++;
        throw new UnavailableError("timed out");
      });
    }
    process.on("exit", () => console.log(String(attempts)));
  `;
  const attempts = Number(execFileSync(process.execPath, ["--input-type=module", "-e", program], { cwd: new URL("..", import.meta.url) }));
  assert.ok(attempts > 5 && attempts < 100, `${attempts} attempts`);
});
