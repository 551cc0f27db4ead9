import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import http from "node:http";
import test from "node:test";
import express from "express";
import { Passport } from "passport";
import { Strategy } from "passport-local";
import { listen } from "../helpers.js";
import { connect, recipe, run } from "./harness.js";

const forms = {
  Express: (email, password) => new Blob([JSON.stringify({ email, password })], { type: "application/json" }),
  Passport: (username, password) => new URLSearchParams({ username, password }),
};

for (const [name, form] of Object.entries(forms)) {
  async function start(t, client, onCheck = () => {}) {
    const checkPassword = async (account, password) => (await onCheck(), password === "right");
    const passport = new Passport().use(new Strategy(async (account, password, done) => done(null, (await checkPassword(account, password)) && account)));
    passport.serializeUser((user, done) => done(null, user));
    const app = express().use((req, res, next) => ((req.session = { regenerate: (done) => done(), save: (done) => done() }), next()));
    await run(recipe("guides/protect-a-login", name), { app, client, express, passport, checkPassword });
    const url = await listen(t, http.createServer(app));
    return (account, password) => fetch(`${url}/login`, { method: "POST", body: form(account, password), redirect: "manual" });
  }
  const signedIn = ({ status, headers }) => status === 204 || headers.get("location") === "/";

  test(`${name}: right passwords are free, and 3 of 20 parallel wrong ones are checked`, async (t) => {
    let checked = 0;
    const login = await start(t, (await connect(t)).client, () => checked++);
    const account = randomUUID();
    for (let i = 0; i < 20; i++) assert.ok(signedIn(await login(account, "right")));
    await Promise.all(Array.from({ length: 20 }, (_, i) => login(i % 2 ? account : account.toUpperCase(), "wrong")));
    const { status, headers } = await login(account, "right");
    assert.deepEqual([checked, status, headers.has("retry-after")], [23, 429, true]);
  });

  test(`${name}: a double click on the last attempt leaves the account unlocked`, async (t) => {
    const account = randomUUID();
    let checked = 0;
    const login = await start(t, (await connect(t)).client, () => ++checked === 3 && login(account, "right"));
    for (const password of ["wrong", "wrong", "right", "right"]) assert.equal(signedIn(await login(account, password)), password === "right");
    if (name === "Express") assert.equal((await login({ toString: 1, trim: 1 }, "right")).status, 400);
  });

  for (const onFailure of ["open", "closed"]) {
    test(`${name}: a login survives a failed refund, and the next one fails ${onFailure}`, async (t) => {
      const { client, outage } = await connect(t, onFailure);
      const login = await start(t, client, outage);
      assert.ok(signedIn(await login(randomUUID(), "right")));
      const next = await login(randomUUID(), "right");
      assert.ok(onFailure === "open" ? signedIn(next) : next.status === 503);
    });
  }
}
