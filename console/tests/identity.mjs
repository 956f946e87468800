// An employee joins, works and leaves. All of it on a phone.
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
  perform,
  rig,
  sees,
  story,
  submit,
} from "./support.mjs";

const PHONE = { viewport: { width: 375, height: 700 } };
const POLICY = "Policy, in the language of AWS IAM";
const read = (path) => api("GET", path);
const policyFor = (Action) =>
  JSON.stringify({
    Version: "2012-10-17",
    Statement: [{ Effect: "Allow", Action, Resource: "arn:aws:s3:::reports*" }],
  });
const logInAlice = (Password) => logIn({ "User name": "alice", Password }, 0, PHONE);
const menuOf = (page) => page.locator("aside nav a").allTextContents();

async function open(page, section, name) {
  await go(page, section, name);
  await page.getByRole("heading", { name, exact: true }).waitFor();
}

async function refused(page, name, fields, reason) {
  const dialog = await submit(page, name, fields);
  await sees(dialog.getByRole("alert"), reason);
  await inspect(page, `identity-${name}`);
  await button(dialog, "Cancel").click();
  await dialog.waitFor({ state: "detached" });
}

story("identity", (it) => {
  let page;
  let alice;

  it("gives a group a named policy", async () => {
    await api("POST", "buckets", { name: "reports" });
    await rig("put", "reports", "summary.txt", "text");
    page = await adminPage(PHONE);
    await go(page, "policies");
    await refused(page, "Create policy", { Name: "readers" }, "Replace BUCKET");
    await perform(page, "Create policy", { Name: "readers", [POLICY]: policyFor("s3:GetObject") });
    await perform(page, "Edit policy", { [POLICY]: policyFor(["s3:Get*", "s3:List*"]) });
    await sees(card(page, "Policy"), "s3:List*");
    await go(page, "groups");
    await perform(page, "Create group", { Name: "staff", Description: MARKUP, GID: "5000" });
    await perform(page, "Attach policy", { Policy: "readers" });
    await sees(page, MARKUP);
    assert.deepEqual((await read("groups/staff")).policies, ["readers"]);
  });

  it("does not undo what somebody else has changed while a form was open", async () => {
    const race = async (name, change) => {
      await button(page, name).click();
      const dialog = page.getByRole("dialog");
      await dialog.waitFor();
      await change();
      await button(dialog, "Save").click();
      await sees(dialog.getByRole("alert"), "Somebody else has changed");
      await button(dialog, "Cancel").click();
      await dialog.waitFor({ state: "detached" });
    };
    await api("POST", "groups", { name: "demoted", role: "administrator" });
    await open(page, "groups", "demoted");
    await race("Edit", () => api("POST", "groups/demoted/update", { role: "none" }));
    assert.equal((await read("groups/demoted")).role, "none");
    // The change arrives between the form's check and its request.
    await api("POST", "groups/demoted/update", { role: "administrator" });
    await page.reload();
    const demote = async (route) => {
      await api("POST", "groups/demoted/update", { role: "none" });
      await route.continue();
    };
    await page.route("**/v1/groups/demoted/update", demote, { times: 1 });
    await perform(page, "Edit", { Description: "late" });
    const { role, description } = await read("groups/demoted");
    assert.deepEqual([role, description], ["none", "late"]);
    await api("DELETE", "groups/demoted");
    await api("POST", "policies", { name: "narrowed", policy: policyFor("s3:*") });
    await open(page, "policies", "narrowed");
    await race("Edit policy", () => api("POST", "policies/narrowed/update", { policy: policyFor("s3:GetObject") }));
    assert.match((await read("policies/narrowed")).policy, /GetObject/);
    await api("DELETE", "policies/narrowed");
  });

  it("creates a user and a service account", async () => {
    await go(page, "users");
    await perform(page, "Create user", { Name: "alice" });
    await perform(page, "Set password", { Password: " first password ", "Repeat it": " first password " });
    await perform(page, "Add to group", { Group: "staff" });
    await sees(card(page, "Groups"), "staff");
    await inspect(page, "identity-user");
    await go(page, "users");
    await perform(page, "Create service account", { Name: "robot", "Named policies": "readers" });
    await sees(card(page, "Named policies"), "readers");
    assert.equal(await button(page, "Set password").count(), 0);
    assert.ok((await read("users/robot")).service_account);
    await open(page, "groups", "staff");
    await refused(page, "Add users", { Users: "nobody" }, "nobody");
    await perform(page, "Add users", { Users: "robot," });
    assert.deepEqual((await read("groups/staff")).users, ["alice", "robot"]);
    await perform(page, "Remove robot");
    assert.deepEqual((await read("groups/staff")).users, ["alice"]);
  });

  it("gives the group a share", async () => {
    await api("POST", "file-systems", { name: "home" });
    await go(page, "shares");
    await perform(page, "Create share", { Name: "home", "File system": "home", User: "alice", ACLs: "windows" });
    await sees(page, "Windows, only for SMB");
    await perform(page, "Allow group", { Group: "staff", Access: "read-only" });
    assert.deepEqual((await read("shares/home")).groups, [{ group: "staff", access: "read-only" }]);
    await inspect(page, "identity-share");
    await perform(page, "Revoke staff");
    assert.deepEqual((await read("groups/staff")).shares, []);
  });

  it("lets the user read the group's bucket, and manage their keys", async () => {
    alice = await logInAlice(" first password ");
    assert.deepEqual(await menuOf(alice), ["Object browser", "My account"]);
    await go(alice, "objects", "reports");
    await sees(alice, "summary.txt");
    await go(alice, "account");
    await refused(alice, "Create key", { "Valid for days": "0" }, "1 to 3,650 days");
    const [accessKey] = await perform(alice, "Create key", { Note: MARKUP, "Valid for days": "30" });
    const stored = async () => (await read("keys?user=alice")).keys.find((key) => key.access_key === accessKey);
    const { created_unix_ns, expires_unix_ns } = await stored();
    assert.equal(Math.round((expires_unix_ns - created_unix_ns) / 86_400e9), 30);
    await sees(alice, MARKUP);
    await inspect(alice, "identity-account");
    await perform(alice, `Delete ${accessKey}`);
    assert.equal(await stored(), undefined);
  });

  it("lets the user change their password", async () => {
    const fields = { "New password": "second password", "Repeat it": "second password" };
    await refused(alice, "Change password", { ...fields, "Current password": "mistyped" }, /password/i);
    await submit(alice, "Change password", { ...fields, "Current password": " first password " });
    await sees(alice, "Log in with your new password.");
    await alice.getByLabel("User name").waitFor();
    await inspect(alice, "identity-login");
    await alice.context().close();
  });

  it("gives the user the group's role, until they are disabled", async () => {
    await open(page, "groups", "staff");
    await perform(page, "Edit", { Role: "viewer" });
    assert.equal((await read("groups/staff")).gid, 5000);
    alice = await logInAlice("second password");
    await open(alice, "groups", "staff");
    await sees(card(alice, "Users"), "alice");
    assert.deepEqual(await alice.locator("main .button").allTextContents(), []);
    assert.ok(!(await menuOf(alice)).includes("Audit log"));
    await open(page, "users", "alice");
    await perform(page, "Disable");
    await sees(alice, "Your session has ended.");
    await perform(page, "Enable");
    assert.equal((await read("users/alice")).disabled, false);
  });

  it("creates a client key with its mount command", async () => {
    await open(page, "file-systems", "home");
    const dialog = await submit(page, "Create client key", { Name: "laptop", "Read only": true });
    await sees(dialog, /^cairn fs mount home \/mnt --node 127.0.0.1:\d+ --key-file laptop.key --read-only$/);
    await inspect(page, "identity-client-key");
    const [download] = await Promise.all([page.waitForEvent("download"), button(dialog, "Download").click()]);
    const key = await dialog.locator("pre code").first().textContent();
    assert.equal(readFileSync(await download.path(), "utf8"), `${key}\n`);
    await button(dialog, "Done").click();
    const [{ file_systems, volumes, read_only }] = (await read("client-keys")).client_keys;
    assert.deepEqual([file_systems, volumes, read_only], [["home"], [], true]);
    const log = JSON.stringify(await read("audit?limit=250"));
    for (const secret of [key, "first password", "second password"]) assert.ok(!log.includes(secret), secret);
  });

  it("shows the pages in Chinese", async () => {
    const chinese = await adminPage({ ...PHONE, locale: "zh-CN", colorScheme: "dark" }, 1);
    const texts = {
      users: "创建服务账户",
      groups: "创建用户组",
      "groups/staff": "添加用户",
      "policies/readers": "关联到用户组",
      "client-keys": "创建客户端密钥",
      audit: "显示最新记录",
    };
    for (const [path, text] of Object.entries(texts)) {
      await go(chinese, ...path.split("/"));
      await button(chinese, text).waitFor();
      await inspect(chinese, `identity-zh-${path.replace("/", "-")}`);
    }
    await chinese.context().close();
  });

  it("removes the client key, the group and the policy", async () => {
    await go(page, "client-keys");
    await perform(page, "Revoke laptop");
    await sees(page, "There are no client keys yet.");
    await open(page, "groups", "staff");
    await perform(page, "Delete", { "Type “staff” to confirm": "staff" });
    await open(page, "policies", "readers");
    await perform(page, "Detach policy robot");
    await perform(page, "Delete");
    assert.deepEqual([await read("groups/staff"), await read("policies/readers")], [404, 404]);
  });

  it("finds changes in the audit log, and names a node that is missing", async () => {
    await api("POST", "buckets", { name: "through-another-node" }, 2);
    await go(page, "audit");
    await sees(page, "through-another-node");
    await page.getByRole("searchbox").fill("POST /v1/self/keys");
    await page.getByText("through-another-node").waitFor({ state: "detached" });
    await sees(page, /alice at .*onerror.*done \(201\)/);
    await rig("signal", 2, "kill");
    await button(page, "Show newest").click();
    await sees(page, /The entries of node .* may be missing/);
    await inspect(page, "identity-audit");
    await rig("signal", 2, "start");
  });
});
