// An administrator's tasks on a cluster of three. Each change is read back through the admin API of another node.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import {
  adminPage,
  api,
  button,
  card,
  go,
  inspect,
  MARKUP,
  nodes,
  perform,
  rig,
  SECTIONS,
  sees,
  story,
  submit,
} from "./support.mjs";

const read = (path) => api("GET", path, undefined, 1);
const confirm = (name) => ({ [`Type “${name}” to confirm`]: name });
const policyOf = (statement) =>
  JSON.stringify({ Version: "2012-10-17", Statement: [{ Effect: "Allow", ...statement }] }, null, 2);
const POLICY = "Policy, in the language of AWS IAM";
const HOST = "nqn.2026-12.com.example:db-host";

story("an administrator's tasks", (it) => {
  let page;

  it("draws nodes by rack, with their devices and links", async () => {
    page = await adminPage();
    await sees(card(page, "Is my data safe?"), "Survives 1 failed node");
    for (const [at, node] of (await read("nodes")).nodes.entries()) {
      await go(page, "nodes", node.id);
      await page.getByRole("heading", { name: node.name }).waitFor();
      await perform(page, "Set rack and zone", { Rack: `r${at + 1}` });
    }
    const path = `${nodes[0].folder}/second`;
    const status = await api("GET", "status");
    await go(page, "nodes", status.node_id);
    await sees(page, status.devices[0].path);
    await perform(page, "Begin maintenance", { "Minutes from now": "5" });
    await sees(page, /^In maintenance/);
    await perform(page, "End maintenance");
    await perform(page, "Add device", { Path: path });
    await perform(page, `Set class ${path}`, { Class: "nvme" });
    await sees(card(page, "Devices"), "nvme");
    await inspect(page, "node");
    await perform(page, `Drain ${path}`);
    await sees(page, "Drained");
    await perform(page, `Remove ${path}`);
    assert.equal((await api("GET", "devices")).devices.length, status.devices.length);

    await go(page, "nodes");
    await sees(card(page, "Rack r3"), status.devices[0].path.split("/").at(-1));
    await card(page, "Links")
      .getByRole("row", { name: /TCP [\d.]+ [µm]s Up/ })
      .nth(5)
      .waitFor();
    assert.match((await perform(page, "Add node"))[0], /^cairnd .* --join \S{40}/);
  });

  it("manages pools", async () => {
    await go(page, "pools");
    const tooWide = { Name: "archive", Protection: "erasure", "Data and parity fragments": "5+1" };
    const refused = await submit(page, "Create pool", tooWide);
    await sees(refused.getByRole("alert"), /6/);
    await inspect(page, "dialog-refused");
    await button(refused, "Cancel").click();
    await perform(page, "Create pool", { Name: "archive", Protection: "erasure", "Data and parity fragments": "2+1" });
    await perform(page, "Create pool", { Name: "scratch", Replicas: "2" });
    await perform(page, "Edit scratch", { Replicas: "3", "Failure domain": "rack" });
    const { replicas, failure_domain } = await read("pools/scratch");
    assert.deepEqual([replicas, failure_domain], [3, "rack"]);
    await perform(page, "Delete scratch");
    assert.equal(await read("pools/scratch"), 404);
  });

  it("manages volumes and snapshots", async () => {
    await go(page, "volumes");
    await perform(page, "Create volume", { Name: "db", Size: "100MiB", "Block size": "4096" });
    await sees(card(page, "Connect"), "nvme connect-all -t tcp -a 127.0.0.1");
    await perform(page, "Grow", { Size: "20 GiB" });
    await sees(await submit(page, "Shrink", { Size: "10", ...confirm("db") }), "Write a number and its unit");
    await page.keyboard.press("Escape");
    await perform(page, "Shrink", { Size: "10GiB", ...confirm("db") }, "All data beyond the new size is destroyed");
    await sees((await submit(page, "Grow", { Size: "1GiB" })).getByRole("alert"), /shrink/i);
    await page.keyboard.press("Escape");
    await perform(page, "Set limits", { IOPS: "50,000" });
    await perform(page, "Rename", { Name: "postgres" });
    await perform(page, "Take snapshot", { Name: "nightly" });
    const { bytes, block_bytes, limits, snapshots } = await read("volumes/postgres");
    assert.deepEqual([bytes, block_bytes, limits.iops, snapshots], [10 * 2 ** 30, 4096, 50_000, 1]);
    await perform(page, "Roll back postgres@nightly", confirm("postgres"), "Everything written to the volume since");
    await perform(page, "Clone postgres@nightly", { Name: "staging" });
    assert.equal((await read("volumes/staging")).source, "postgres@nightly");
    await perform(page, "Clone", { Name: "doomed", Target: "" });
    await perform(page, "Take snapshot", { Name: "a" });
    await perform(page, "Take snapshot", { Name: "b" });
    await perform(page, "Delete doomed@b");

    await button(page, "Delete").click();
    await sees(page, "All data on this volume of 10 GiB is destroyed");
    await sees(page, "Its snapshot is destroyed, too.");
    await page.getByLabel("Type “doomed” to confirm").fill("doom");
    await page.keyboard.press("Enter");
    assert.ok(await button(page.getByRole("dialog"), "Delete").isDisabled());
    await inspect(page, "dialog-delete");
    await page.keyboard.press("Escape");
    assert.equal((await read("volumes/doomed")).snapshots, 1);
    await perform(page, "Delete", confirm("doomed"));
    assert.equal(await read("volumes/doomed"), 404);
  });

  it("manages targets and their hosts", async () => {
    assert.deepEqual((await read("volumes/staging")).targets, [], "a clone is not offered to the open target");
    await api("POST", "targets/default/attach", { volume: "staging" });
    await go(page, "hosts");
    await perform(page, "Create target", { Name: "databases" });
    await perform(page, "Attach", { Volume: "staging" });
    assert.match((await perform(page, "Allow host", { "NQN or IQN": HOST }))[0], /--dhchap-secret=DHHC-1:00:/);
    const iqn = "iqn.2026-12.com.example:old";
    assert.match(
      (await perform(page, "Allow host", { "NQN or IQN": `InitiatorName=${iqn}` }))[0],
      /password = \w{16}$/,
    );
    await sees(page, "also on open targets");
    await inspect(page, "target");
    await perform(page, `Revoke ${iqn}`);
    await perform(page, "Detach staging");
    const { hosts, volumes, closed } = await read("targets/databases");
    assert.deepEqual([hosts.map((host) => [host.name, host.has_secret]), volumes, closed], [[[HOST, true]], [], true]);
    await go(page, "hosts");
    await perform(page, "Create target", { Name: "doomed" });
    await perform(page, "Delete");
    assert.equal(await read("targets/doomed"), 404);
  });

  it("manages users, keys, policies and tokens", async () => {
    await go(page, "users");
    const [accessKey, secret] = await perform(page, "Create user", { Name: "alice", "Display name": MARKUP });
    assert.equal(secret.length, 40);
    await sees(page, MARKUP);
    await perform(page, "Set quota", { Size: "1GiB", Objects: "1000" });
    await perform(page, "Set password", { Password: " s3cret ", "Repeat it": " s3cret " });
    await perform(page, "Create key", { Note: MARKUP });
    await perform(page, `Delete ${accessKey}`);
    await sees((await submit(page, "Add policy", { [POLICY]: "{" })).getByRole("alert"), /JSON/);
    await page.keyboard.press("Escape");
    const policy = policyOf({ Action: "s3:GetObject", Resource: `arn:aws:s3:::photos/${MARKUP}` });
    await perform(page, "Add policy", { [POLICY]: policy });
    await sees(card(page, "Policy"), "onerror");
    await inspect(page, "user");
    assert.equal((await read("users/alice/policy")).policy, policy);
    await perform(page, "Delete policy");
    const { quota, keys, has_policy, smb } = await read("users/alice");
    assert.deepEqual(
      [quota, keys.length, has_policy, smb.has_password],
      [{ bytes: 2 ** 30, objects: 1000 }, 1, false, true],
    );

    await go(page, "users");
    await perform(page, "Create user", { Name: "bob" });
    await perform(page, "Disable");
    assert.ok((await read("users/bob")).disabled);
    await perform(page, "Delete", confirm("bob"), "Their access key stops working.");
    assert.equal(await read("users/bob"), 404);

    await go(page, "tokens");
    await perform(page, "Create token", { Name: "kubernetes", Role: "provisioner", Scope: "k8s-" });
    assert.match((await perform(page, "Create token", { Name: "doomed" }))[0], /^cairn_doomed_/);
    await perform(page, "Revoke doomed");
    assert.deepEqual(
      (await read("tokens")).tokens.map((token) => token.scope),
      ["k8s-"],
    );
  });

  it("manages file systems and shares", async () => {
    for (const name of ["doomed", "projects"]) {
      await go(page, "file-systems");
      await perform(page, "Create file system", { Name: name, Quota: "1GiB" });
      await perform(page, "Take snapshot", { Name: "monday" });
    }
    await sees(card(page, "Connect"), /mount -t nfs -o vers=4.2,port=\d+ 127.0.0.1:\/projects/);
    await perform(page, "Allow network", { Network: "192.0.2.0/24", "Read only": true, "Server groups": true });
    await sees(card(page, "Allowed networks"), "Server groups");
    await perform(page, "Allow network", { Network: "198.51.100.0/24" });
    await perform(page, "Revoke 198.51.100.0/24");
    await perform(page, "Set quota", { Files: "5000" });
    await inspect(page, "file-system");
    await perform(page, "Delete monday");
    const { exports, quota, snapshots } = await read("file-systems/projects");
    assert.deepEqual(
      [exports.at(-1).read_only, exports.at(-1).root_squash, quota, snapshots],
      [true, true, { bytes: 2 ** 30, files: 5000 }, []],
    );

    for (const name of ["doomed", "projects"]) {
      await go(page, "shares");
      await perform(page, "Create share", { Name: name, "File system": name, User: "alice" });
    }
    await perform(page, "Edit alice", { Access: "read-only" });
    await sees(card(page, "Connect"), /smbclient \/\/127.0.0.1\/projects -p \d+ -U alice/);
    await inspect(page, "share");
    assert.equal((await read("shares/projects")).users[0].access, "read-only");
    await go(page, "shares", "doomed");
    await page.getByRole("heading", { name: "doomed" }).waitFor();
    await perform(page, "Revoke alice");
    await perform(page, "Delete");
    await go(page, "file-systems", "doomed");
    await perform(page, "Delete", confirm("doomed"), "Its snapshot is destroyed, too.");
    assert.deepEqual([await read("shares/doomed"), await read("file-systems/doomed")], [404, 404]);
  });

  it("manages buckets", async () => {
    for (const name of ["doomed", "photos"]) {
      await go(page, "buckets");
      await perform(page, "Create bucket", { Name: name });
    }
    await rig("put", "photos", "cat.jpg", "a cat");
    await perform(page, "Versioning");
    await perform(page, "Set quota", { Size: "500GiB" });
    await perform(page, "Add policy", {
      [POLICY]: policyOf({
        Principal: { AWS: "arn:aws:iam:::user/alice" },
        Action: "s3:GetObject",
        Resource: "arn:aws:s3:::photos/*",
      }),
    });
    await perform(page, "Change owner", { Owner: "alice" });
    await perform(page, "Change pool", { Pool: "archive" });
    await sees((await submit(page, "Delete")).getByRole("alert"), /empty/);
    await page.keyboard.press("Escape");
    await inspect(page, "bucket");
    const { versioning, quota, has_policy, user, pool } = await read("buckets/photos");
    assert.deepEqual(
      [versioning, quota.bytes, has_policy, user, pool],
      ["enabled", 500 * 2 ** 30, true, "alice", "archive"],
    );
    await go(page, "buckets", "doomed");
    await page.getByRole("heading", { name: "doomed" }).waitFor();
    await perform(page, "Delete");
    assert.equal(await read("buckets/doomed"), 404);
  });

  it("says why a volume is slow", async () => {
    await api("POST", "buckets", { name: "backups" });
    await api("POST", "volumes/postgres/limit", { iops: 2000 });
    // Low enough to be most of the latency on hard disks too.
    await api("POST", "volumes/staging/limit", { iops: 20 });
    await rig("load_volume", "postgres", "write", 2);
    await rig("load_volume", "postgres", "read", 1);
    await rig("load_volume", "staging", "write", 4);
    await rig("load_bucket", "backups");
    await go(page, "performance");
    await sees(card(page, "Busiest buckets"), "backups");
    await sees(card(page, "Latency of postgres"), "Replication");
    for (const part of ["Queue", "Network", "Replication", "Device"]) await sees(card(page, "Writes"), part);
    await inspect(page, "performance");
    await card(page, "Busiest volumes").getByRole("link", { name: "staging" }).click();
    await sees(card(page, "Latency of staging"), "waiting for this volume's rate limit");
    await go(page, "volumes", "postgres");
    await button(page, "Delete").click();
    await sees(page.getByRole("dialog"), /connected and may be using it/);
    await page.keyboard.press("Escape");
    await inspect(page, "volume");
  });

  it("shows the load, now and in the past", async () => {
    await go(page, "overview");
    await sees(card(page, "Is it fast?"), /per request/);
    await sees(page.locator("figure").first(), /Write [1-9]/);
    const past = page.waitForResponse(/range=year&source=devices/);
    await page.getByLabel("Year").check();
    await page.getByLabel("Devices").check();
    assert.ok((await (await past).json()).write.bytes_per_second.at(-1) > 0);
    await sees(page.locator("figure").first(), /Write [1-9]/);
    await page.reload();
  });

  it("forecasts from recent growth, and not from one jump", async () => {
    const GIB = 2 ** 30;
    const forecastOf = async (usedDaysAgo) => {
      await page.route(/history\?range=(month|day)/, async (route) => {
        const json = await (await route.fetch()).json();
        const slots = json.used_bytes.length;
        json.used_bytes = json.used_bytes.map(
          (_, at) => usedDaysAgo(((slots - 1 - at) * json.step_seconds) / 86_400) * GIB,
        );
        json.usable_bytes.fill(100 * GIB);
        await route.fulfill({ json });
      });
      await page.reload();
      return card(page, "When is it full?");
    };
    await sees(await forecastOf((days) => Math.max(80 - 20 * days, 20)), "In about 24 hours");
    await sees(await forecastOf((days) => (days < 0.4 ? 80 : 20)), "no steady growth");
    await page.unrouteAll({ behavior: "wait" });
    await page.reload();
  });

  it("shows every page, also dark and in Chinese, and on a phone", async () => {
    const dark = await adminPage({ colorScheme: "dark", locale: "zh-CN" }, 1);
    await sees(dark, "数据安全吗？");
    await rig("stop_loads");
    const phone = await adminPage({ viewport: { width: 390, height: 800 } }, 2);
    for (const [name, one] of Object.entries({ full: page, dark, phone })) {
      for (const section of SECTIONS) {
        await go(one, section);
        await one.locator(`nav a[aria-current][href="#/${section}"]`).waitFor({ state: "attached" });
        await inspect(one, `${name}-${section}`, { accessibility: name !== "phone" });
        assert.deepEqual(await one.getByRole("alert").allTextContents(), [], section);
      }
    }
  });

  it("downloads a support bundle of all nodes", async () => {
    await go(page, "support");
    const [download] = await Promise.all([page.waitForEvent("download"), button(page, "Download bundle").click()]);
    const text = readFileSync(await download.path(), "utf8");
    assert.equal(JSON.parse(text).nodes.length, 3);
    for (const secret of [nodes[0].admin_token, nodes[0].secret_key, "s3cret", "DHHC-1", "cairn_kubernetes_"]) {
      assert.ok(!text.includes(secret), secret);
    }
  });
});
