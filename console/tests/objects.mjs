// The object browser as an ordinary user, and what other roles and other origins can't do.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { closeUploads, file, largeFile, upload } from "./files.mjs";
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
  origin,
  perform,
  rig,
  sees,
  story,
} from "./support.mjs";

async function download(page, link) {
  const started = new Promise((resolve) => {
    page.once("download", resolve);
    page.context().once("page", (opened) => opened.once("download", resolve));
  });
  await link.click();
  const saved = await started;
  assert.equal(new URL(saved.url()).host, nodes[1].endpoints.s3);
  return { name: saved.suggestedFilename(), content: readFileSync(await saved.path()) };
}

story("objects and rights", (it) => {
  let page;
  let carol;

  it("shows a user only objects, and only their own buckets", async () => {
    carol = await api("POST", "users", { name: "carol" });
    await api("POST", "buckets", { name: "private" });
    await rig("put", "private", "shared/plan.txt", "the plan");
    page = await logIn({ "Access key": carol.access_key, "Secret key": ` ${carol.secret_key} ` }, 1);
    await sees(page, "There are no buckets yet.");
    assert.deepEqual(await page.locator("aside nav a").allTextContents(), ["Object browser"]);
    await go(page, "objects", "private");
    await sees(page.getByRole("alert"), "no policy or ACL allows it");
    await inspect(page, "objects-denied");
    await go(page, "users");
    await sees(page, "your role may not see it");
  });

  it("opens a folder that a policy shares with the user", async () => {
    const Statement = {
      Effect: "Allow",
      Principal: { AWS: "arn:aws:iam:::user/carol" },
      Action: "s3:ListBucket",
      Resource: "arn:aws:s3:::private",
      Condition: { StringLike: { "s3:prefix": "shared/*" } },
    };
    await api("POST", "buckets/private/policy", { policy: JSON.stringify({ Statement }) });
    await go(page, "objects");
    await perform(page, "Open by name", { "Bucket or folder": "s3://private/shared" });
    await sees(page, "plan.txt");
    await upload(page, [largeFile("big", 12)], "no policy or ACL allows it");
    await closeUploads(page);
  });

  it("uploads and downloads, whatever the name and the size", async () => {
    await go(page, "objects");
    await perform(page, "Create bucket", { Name: "carols" });
    await perform(page, "New folder", { Name: "报告 2026" });
    const large = largeFile("large.bin", 40);
    const names = [`${MARKUP}.html`, "a+b %20 #?&=é.txt", "empty"];
    await upload(page, [large]);
    await closeUploads(page);
    await upload(
      page,
      names.map((name) => file(name, name === "empty" ? "" : name)),
    );
    for (const name of names) await sees(page.getByRole("table"), name);
    await inspect(page, "objects-uploaded");
    await closeUploads(page);
    assert.ok((await download(page, button(page, "Download large.bin"))).content.equals(readFileSync(large)));
    assert.equal((await download(page, button(page, `Download ${names[0]}`))).content.toString(), names[0]);
    assert.equal((await download(page, button(page, `Download ${names[1]}`))).content.toString(), names[1]);

    await page.getByRole("link", { name: "报告 2026/" }).click();
    await sees(page, "Marker of this folder");
    await upload(page, [file("总结.txt", "ok")]);
    await closeUploads(page);
    assert.equal((await download(page, button(page, "Download 报告 2026/总结.txt"))).name, "总结.txt");

    await rig("put", "carols", "encoded/x.gz", "as stored", "gzip");
    await go(page, "objects", "carols", "encoded/");
    assert.equal((await download(page, button(page, "Download encoded/x.gz"))).content.toString(), "as stored");

    await rig("put", "carols", "../../private/x", "dots");
    await go(page, "objects", "carols", "../../private/");
    assert.equal((await download(page, button(page, "Download ../../private/x"))).content.toString(), "dots");
    await perform(page, "Delete ../../private/x", {}, "is destroyed");
    await sees(page, "Nothing is here yet.");
  });

  it("asks before it replaces an object, and keeps versions", async () => {
    await api("POST", "buckets/carols/versioning", { versioning: "enabled" });
    await go(page, "objects", "carols", "v/");
    await upload(page, [file("note", "first")]);
    await closeUploads(page);
    await upload(page, [file("note", "second")], "An object of this name exists.");
    await button(page, "Replace carols/v/note").click();
    await sees(page, "1 of 1 uploaded");
    await closeUploads(page);
    await perform(page, "Delete v/note", {}, "Its versions are kept");
    await page.getByLabel("Show versions").check();
    await sees(page, "Delete marker");
    await inspect(page, "objects-versions");
    assert.equal((await download(page, button(page, "Download v/note").last())).content.toString(), "first");
    await perform(page, "Restore v/note");
    await perform(page.getByRole("row", { name: /Current/ }), "Delete v/note", {}, "The version of");
    await page.getByRole("row", { name: /Current 5 B/ }).waitFor();
  });

  it("restores an object that was deleted twice", async () => {
    await rig("put", "carols", "twice/x", "kept");
    for (let i = 0; i < 2; i += 1) await rig("request", "DELETE", "carols", "twice/x", {});
    await go(page, "objects", "carols", "twice/");
    await page.getByLabel("Show versions").check();
    await perform(page, "Restore twice/x");
    await page.getByRole("row", { name: /Current 4 B/ }).waitFor();
  });

  it("goes back when the last page has been deleted", async () => {
    for (let i = 100; i <= 150; i += 1) await rig("put", "carols", `pages/${i}`, "x");
    await go(page, "objects", "carols", "pages/");
    await button(page, "Next").click();
    await perform(page, "Delete pages/150");
    await button(page, "Delete pages/100").waitFor();
  });

  it("deletes a folder, and nothing beside it", async () => {
    await api("POST", "buckets", { name: "junk", user: "carol" });
    for (const key of ["a/1", "a/b/2", "a/b/c+ %", "ab/3", "top"]) await rig("put", "junk", key, "x");
    await api("POST", "buckets/junk/versioning", { versioning: "enabled" });
    await go(page, "objects", "junk");
    await perform(page, "Delete a/", { "Type “a” to confirm": "a" }, "Their versions are kept");
    await sees(page, "Deleted 3 objects.");
    await button(page, "Delete a/").waitFor({ state: "detached" });
    await button(page, "Delete ab/").waitFor();
    await page.getByLabel("Show versions").check();
    await perform(page, "Delete everything", { "Type “junk” to confirm": "junk" }, "It has 8 objects");
    await sees(page, "Nothing is here yet.");
    await api("DELETE", "buckets/junk");
    await go(page, "objects", "carols", "v/");
    await page.getByLabel("Show versions").check();
  });

  it("names a quota that an upload exceeds, and leaves no parts", async () => {
    await api("POST", "users/carol/quota", { bytes: "64MiB" });
    await upload(page, [largeFile("too-large", 45)], /quota/i);
    await closeUploads(page);
    assert.deepEqual((await api("GET", "buckets/carols")).incomplete_uploads, { count: 0, bytes: 0 });
  });

  it("shares an object by a link, which ends with the key, as does the session", async () => {
    await page.getByLabel("Show versions").uncheck();
    await page.getByText("Current").waitFor({ state: "detached" });
    const [link] = await perform(page, "Share v/note", { "Valid for": "3600" });
    assert.equal(await (await fetch(link)).text(), "first");
    await api("DELETE", `keys/${carol.access_key}`);
    assert.equal((await fetch(link)).status, 403);
    await go(page, "objects");
    await sees(page, "Your session has ended.");
  });

  it("offers a viewer and a provisioner only what they may do", async () => {
    const token = async (role, scope) => (await api("POST", "tokens", { name: role, role, scope })).token;
    await api("POST", "volumes", { name: "foreign", bytes: "1MiB" });
    const provisioner = await logIn({ Token: await token("provisioner", "team-") });
    await sees(provisioner, "There are no volumes yet.");
    await perform(provisioner, "Create volume", { Name: "team-a", Size: "1MiB", Target: "team-hosts" });
    await sees(card(provisioner, "Connect"), "iscsiadm");
    assert.deepEqual(await provisioner.getByRole("alert").allTextContents(), []);

    const viewer = await logIn({ Token: await token("viewer") });
    await go(viewer, "volumes", "foreign");
    await sees(viewer, "Block size");
    assert.deepEqual(await viewer.locator("main .button").allTextContents(), []);
    await api("DELETE", "tokens/viewer");
    await sees(viewer, "Your session has ended.");
  });

  it("gives a stored page on the S3 port no way to an administrator's session", async () => {
    const admin = await adminPage();
    await rig("put", "private", "attack.html", "<h1>stored</h1>");
    await go(admin, "objects", "private");
    const [link] = await perform(admin, "Share attack.html");
    const stored = await admin.context().newPage();
    await stored.goto(link);
    const statuses = [];
    stored.on("response", (response) => response.url().includes("/v1/") && statuses.push(response.status()));
    const found = await stored.evaluate(async (target) => {
      const options = { method: "POST", credentials: "include", body: '{"name": "intruder"}' };
      await fetch(`${target}/v1/users`, { ...options, mode: "no-cors" }).catch(() => {});
      await fetch(`${target}/v1/users`, { ...options, headers: { "X-Cairn-Csrf": "x" } }).catch(() => {});
      document.cookie = `cairn_session_${new URL(target).port}=planted; path=/v1`;
      return [document.cookie, localStorage.length];
    }, origin());
    assert.deepEqual(found, ["", 0]);
    assert.ok(statuses.every((status) => status >= 400));
    assert.equal(await api("GET", "users/intruder"), 404);
    await go(admin, "users");
    await sees(admin, "carol");
  });
});
