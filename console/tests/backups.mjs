// Backups and replication on a phone. Node 0 has the data, node 1 is the remote, and node 2 replaces node 0.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import {
  adminPage,
  api,
  button,
  card,
  go,
  inspect,
  logIn,
  MARKUP,
  nodes,
  perform,
  rig,
  sees,
  story,
  submit,
} from "./support.mjs";

const PHONE = { viewport: { width: 375, height: 700 } };
const remote = (bucket) => ({
  Name: bucket,
  "Bucket URL": `http://${nodes[1].endpoints.s3}/${bucket}`,
  "Access key": nodes[1].access_key,
  "Secret key": nodes[1].secret_key,
});

story("backups", (it) => {
  let page, key;
  const follow = (name) => page.locator("main").getByRole("link", { name, exact: true }).first().click();
  const jobIs = (state) => sees(page.locator(".facts .badge"), state);
  const replication = () => card(page, "Bucket replication");
  const check = async (name) => {
    await inspect(page, `backups-${name}`);
    const fits = (all) => all.every((element) => element.scrollWidth <= element.clientWidth);
    assert.ok(await page.locator(".table, dialog").evaluateAll(fits), `${name} scrolls sideways`);
  };
  const refuses = async (name, fields, message) => {
    const dialog = await submit(page, name, fields);
    await sees(dialog.getByRole("alert"), message);
    await button(dialog, "Cancel").click();
    await dialog.waitFor({ state: "detached" });
  };
  const openBackup = async (name) => {
    await go(page, "backups", "remotes", "vault");
    await card(page, "Newest backups").getByRole("link", { name, exact: true }).click();
    await page.getByRole("heading", { name: `Backup of ${name}` }).waitFor();
  };

  it("says what has no off-site copy", async () => {
    page = await adminPage(PHONE);
    await sees(card(page, "Off-site copies"), "3 of 3 without a complete copy");
    await follow("See what is covered");
    await sees(page.locator("tr", { hasText: "photos" }), "No copy");
    await check("coverage");
  });

  it("adds a remote only after its key is saved, and keeps the key after an error", async () => {
    await follow("Summary");
    const sent = [];
    page.on(
      "request",
      (request) =>
        request.method() === "POST" && request.url().endsWith("/v1/remotes") && sent.push(request.postDataJSON().key),
    );
    const dialog = await submit(page, "Add remote", { ...remote("vault"), "Secret key": "mistyped" });
    const [download] = await Promise.all([page.waitForEvent("download"), button(dialog, "Download key").click()]);
    key = readFileSync(await download.path(), "utf8").trim();
    assert.match(key, /^[0-9a-f]{64}$/);
    await check("key");
    assert.deepEqual(sent, []);
    await dialog.getByLabel("I have saved the key").check();
    await button(dialog, "Add").click();
    await dialog.getByRole("alert").waitFor();
    await dialog.getByLabel("Secret key").fill(nodes[1].secret_key);
    await button(dialog, "Add").click();
    await dialog.waitFor({ state: "detached" });
    assert.deepEqual(sent, [key, key]);
    await follow("vault");
    await perform(page, "Test connection");
    await perform(page, "Edit", { "Rate limit per second": "1GiB" });
    assert.equal((await api("GET", "remotes/vault")).rate_limit_bytes_per_second, 2 ** 30);
  });

  it("replicates a bucket", async () => {
    await go(page, "backups");
    await perform(page, "Add remote", { ...remote("mirror"), "Used for": "replication" });
    await rig("put", "photos", "cat", "meow");
    await follow("Replication");
    await follow("photos");
    await perform(page, "Set up replication", { Remote: "mirror" });
    await sees(replication(), "Up to date");
  });

  it("creates, pauses and edits a schedule", async () => {
    await go(page, "backups");
    await refuses("Create schedule", { Name: "nightly", Interval: "24" }, "is not an interval");
    await perform(page, "Create schedule", {
      Name: "nightly",
      Interval: "1d",
      "All volumes and file systems": false,
      Volumes: "db",
    });
    await sees(card(page, "Schedules"), / ago$/);
    await button(page, "Pause nightly").click();
    await sees(page, "Paused");
    await perform(page, "Edit nightly", { "Keep weekly": "8" });
    const found = await api("GET", "schedules/nightly");
    assert.deepEqual(
      [found.interval_seconds, found.volumes, found.remote, found.paused, found.keep],
      [86_400, ["db"], "vault", true, { last: 1, hourly: 24, daily: 7, weekly: 8 }],
    );
    await check("summary");
  });

  it("backs up and verifies", async () => {
    await perform(page, "Back up now");
    await jobIs("Done");
    await sees(card(page, "Report"), "home");
    await check("job");
    await openBackup("db");
    await perform(page, "Verify");
    await jobIs("Done");
    await follow("Jobs");
    await sees(page, "Backup: nightly");
    await check("jobs");
  });

  it("restores one file", async () => {
    await openBackup("home");
    await check("backup");
    await follow("a & b/");
    await button(card(page, "Files"), "Next").click();
    await perform(page, "Restore file-29", { "Into an existing file system": true });
    await jobIs("Done");
  });

  it("keeps a standby, and promotes it", async () => {
    await openBackup("db");
    await perform(page, "Restore", { "Keep as a standby": true });
    await jobIs("Standby");
    assert.equal(await api("GET", "volumes/db-restored"), 404);
    await perform(page, "Promote");
    await jobIs("Done");
    assert.equal((await api("GET", "volumes/db-restored")).bytes, 2 ** 30);
  });

  it("offers a viewer no changes and no file names", async () => {
    const { token } = await api("POST", "tokens", { name: "watcher", role: "viewer" });
    await page.context().close();
    page = await logIn({ Token: token });
    await go(page, "backups");
    await sees(card(page, "Schedules"), "nightly");
    await check("viewer");
    assert.deepEqual(await page.locator("main button").allTextContents(), []);
    await openBackup("home");
    assert.deepEqual(await page.locator("main button").allTextContents(), []);
    assert.equal(await card(page, "Files").count(), 0);
    await page.context().close();
  });

  it("restores everything on an empty node with the downloaded key", async () => {
    page = await adminPage(PHONE, 2);
    await go(page, "backups");
    const existing = { ...remote("vault"), "Used for": "existing" };
    await refuses("Add remote", { ...existing, "Backup key": "a".repeat(64) }, /key/);
    await perform(page, "Add remote", { ...existing, "Backup key": key });
    await follow("vault");
    await perform(page, "Restore everything");
    await sees(page, "Nothing has been restored");
    assert.deepEqual((await rig("cli", 2, "volume", "list")).volumes, []);
    await follow("vault");
    await perform(page, "Restore everything", { "Only show the plan": false });
    await jobIs("Done");
    assert.equal((await rig("cli", 2, "volume", "show", "db")).bytes, 2 ** 30);
    await page.context().close();
  });

  // After the restore, which would fail for lack of this version.
  it("shows and retries a failed version", async () => {
    page = await adminPage(PHONE);
    await go(page, "buckets", "photos");
    // Keys with this prefix are never replicated.
    await rig("put", "photos", `cairn-backup/${MARKUP}`, "text");
    await sees(replication(), MARKUP);
    await button(page, "Retry").click();
    await sees(page, "The retry has started");
    await check("replication");
  });

  it("stops replication, and pulls the replicas into a new bucket", async () => {
    const refused = await submit(page, "Stop replication");
    await sees(refused, "the bucket has unsent versions");
    await button(refused, "Cancel").click();
    await perform(page, "Stop replication", { "Stop even if lifecycle rules could expire unsent versions": true });
    assert.equal((await api("GET", "buckets/photos/replication")).configured, false);
    await perform(page, "Pull from remote", { Bucket: "pulled", Remote: "mirror" });
    await sees(replication(), "has finished. Versions copied: 1 (4 B).");
  });

  it("deletes a backup, the schedule and a remote", async () => {
    await openBackup("home");
    await perform(page, "Delete", { "Type “home” to confirm": "home" });
    await jobIs("Done");
    assert.deepEqual((await api("GET", "backups?remote=vault&name=home")).backups, []);
    await go(page, "backups");
    await perform(page, "Delete nightly");
    await sees(page, "There are no schedules yet.");
    await follow("mirror");
    await perform(page, "Remove");
    assert.equal(await api("GET", "remotes/mirror"), 404);
  });

  it("sends the options for a recovered cluster and for an attack", async () => {
    const sent = async (name, fields) => {
      const request = page.waitForRequest((one) => one.method() === "POST" && /(backups|restore)$/.test(one.url()));
      await perform(page, name, fields);
      await jobIs("Done");
      return (await request).postDataJSON();
    };
    await go(page, "backups");
    assert.equal((await sent("Back up now")).accept_rollback, false);
    await go(page, "backups");
    assert.equal((await sent("Back up now", { "Supersede newer backups": true })).accept_rollback, true);
    await go(page, "backups", "remotes", "vault");
    const date = "2020-01-02T03:04";
    const [request] = await Promise.all([
      page.waitForRequest(/restore$/),
      submit(page, "Restore everything", { "Read the remote as of": date }),
    ]);
    assert.equal(request.postDataJSON().as_of_unix_ns, Date.parse(date) * 1e6);
    await page.context().close();
  });

  it("warns of a pull with ambiguous keys or without objects", async () => {
    page = await adminPage(PHONE);
    const json = await api("GET", "buckets/pulled/replication");
    Object.assign(json.pull, { ambiguous: 1, first_ambiguous: MARKUP });
    await page.route("**/v1/buckets/pulled/replication", (route) => route.fulfill({ json }));
    await go(page, "buckets", "pulled");
    await sees(replication(), `Ambiguous keys: 1, such as “${MARKUP}”.`);
    await check("ambiguous");
    Object.assign(json.pull, { ambiguous: 0, versions: 0 });
    await sees(replication(), "The pull found no objects");
  });
});
