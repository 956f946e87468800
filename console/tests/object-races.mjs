// The object browser destroys only what it has shown, also while listings are slow and other clients write.
import assert from "node:assert/strict";
import { closeUploads, file, upload } from "./files.mjs";
import { adminPage, api, button, card, go, inspect, perform, rig, sees, story, submit } from "./support.mjs";

const put = (bucket, key, text) => rig("put", bucket, key, text);
const remove = (bucket, key) => rig("request", "DELETE", bucket, key, {});
const versioning = (bucket, state) => api("POST", `buckets/${bucket}/versioning`, { versioning: state });

/** The text of the object, or the status of the error. */
async function read(bucket, key) {
  const { status, text } = await rig("request", "GET", bucket, key, {});
  return status === 200 ? text : status;
}

story("objects that change behind the page", (it) => {
  let page;
  const checkbox = (name) => page.getByLabel(`Select ${name}`, { exact: true });

  async function open(bucket, { versions = false } = {}) {
    await go(page, "objects", bucket);
    await sees(page.locator("h1"), bucket);
    if (!versions) return;
    await page.getByLabel("Show versions").check();
    await page.getByRole("columnheader", { name: "Version" }).waitFor();
    await page.locator(".selection input:enabled").waitFor();
  }

  /** Holds back the next S3 request that `matches`. `reached` resolves to the function that lets it go on, or fails it. */
  async function hold(matches) {
    let isHeld = false;
    let onReached;
    const reached = new Promise((resolve) => (onReached = resolve));
    await page.route("**/console/s3?*", (route) => {
      if (isHeld || !matches(route.request().method(), new URL(route.request().url()).searchParams)) {
        return route.fallback();
      }
      isHeld = true;
      onReached((status) => (status ? route.fulfill({ status }) : route.continue()));
    });
    return { reached };
  }

  /** Confirms the dialog after `meanwhile`, and expects the error. */
  async function refused(name, meanwhile, error = "has changed since it was listed") {
    await button(page, name).click();
    const dialog = page.getByRole("dialog");
    await dialog.waitFor();
    await meanwhile();
    await dialog.locator("footer button.primary").click();
    await sees(dialog.getByRole("alert"), error);
    await button(dialog, "Cancel").click();
  }

  async function deleteWhileSuspended(bucket) {
    await api("POST", "buckets", { name: bucket });
    await versioning(bucket, "enabled");
    await put(bucket, "report", "old");
    await versioning(bucket, "suspended");
    await remove(bucket, "report");
    await open(bucket, { versions: true });
  }

  it("selects only rows that are shown", async () => {
    page = await adminPage();
    await api("POST", "buckets", { name: "search" });
    for (let number = 10; number < 70; ++number) await put("search", `k${number}`, "x");
    await open("search");
    const steps = [
      ["continuation-token", () => button(page, "Next").click(), "k69"],
      ["prefix", () => page.getByLabel("Names that begin with").fill("k1"), "k19"],
    ];
    await checkbox("this page").check();
    for (const [parameter, step, row] of steps) {
      const { reached } = await hold((_, query) => query.get(parameter));
      await step();
      const release = await reached;
      await page.locator(".selection input:disabled").waitFor();
      assert.equal(await page.locator("tbody input:enabled, tbody input:checked").count(), 0);
      await release();
      await checkbox(row).waitFor();
      await checkbox("this page").check();
      await sees(page, /^10 selected$/);
    }
    await perform(page, "Delete selected");
    assert.deepEqual([await read("search", "k19"), await read("search", "k69")], [404, "x"]);
  });

  it("deletes no object that has been replaced", async () => {
    await api("POST", "buckets", { name: "plain" });
    await put("plain", "a", "old");
    await open("plain");
    await checkbox("a").check();
    await refused("Delete selected", () => put("plain", "a", "new"));
    await button(page, "Delete selected").waitFor({ state: "detached" });
    await refused("Delete a", () => put("plain", "a", "newer"));
    assert.equal(await read("plain", "a"), "newer");
  });

  it("deletes no object that has taken the place of a selected marker", async () => {
    await deleteWhileSuspended("selected");
    await page.getByRole("row", { name: "Delete marker" }).getByRole("checkbox").check();
    await refused("Delete selected", () => put("selected", "report", "new"));
    assert.equal(await read("selected", "report"), "new");
  });

  it("restores a deleted object, but never over a newer one", async () => {
    await deleteWhileSuspended("restored");
    await perform(page, "Restore report");
    assert.equal(await read("restored", "report"), "old");

    await deleteWhileSuspended("raced");
    await refused("Restore report", async () => {
      const { reached } = await hold((method) => method === "PUT" || method === "DELETE");
      void reached.then((release) => put("raced", "report", "new").then(() => release()));
    });
    assert.equal(await read("raced", "report"), "new");
  });

  it("warns that a suspended bucket loses an earlier version", async () => {
    await api("POST", "buckets", { name: "earlier" });
    for (const key of ["shown", "hidden"]) await put("earlier", key, "original");
    await versioning("earlier", "enabled");
    for (const key of ["shown", "hidden"]) await put("earlier", key, "later");
    await remove("earlier", "hidden");
    await remove("earlier", "hidden");
    await versioning("earlier", "suspended");
    await open("earlier");
    await perform(page, "Delete shown", {}, "even an earlier one");
    await open("earlier", { versions: true });
    await perform(page, "Restore hidden", {}, "even an earlier one");
  });

  it("takes no login page of a proxy for a success", async () => {
    await api("POST", "buckets", { name: "proxied" });
    await put("proxied", "report", "kept");
    await open("proxied");
    const pattern = "**/console/s3?*";
    const login = (route) => route.fulfill({ contentType: "text/html", body: "<h1>Log in</h1>" });
    await refused("Delete report", () => page.route(pattern, login), "A proxy has responded");
    await page.unroute(pattern, login);
  });

  it("takes no truncated response for a success", async () => {
    await api("POST", "buckets", { name: "truncated" });
    await versioning("truncated", "enabled");
    for (const text of ["first", "second"]) await put("truncated", "image", text);
    await open("truncated", { versions: true });
    const body = '<?xml version="1.0" encoding="UTF-8"?>\n  ';
    const truncate = (route) => route.fulfill({ contentType: "application/xml", body });
    await refused("Make current image", () => page.route(/source-version/, truncate), "has not responded");
    await page.unroute(/source-version/, truncate);
  });

  it("makes no version current that has been replaced, before or during the copy", async () => {
    for (const bucket of ["before", "during"]) {
      await api("POST", "buckets", { name: bucket });
      // The large one is copied in two parts.
      await put(bucket, "image", bucket === "during" ? "x".repeat(129 << 20) : "first");
      await versioning(bucket, "enabled");
      await put(bucket, "image", "second");
      await versioning(bucket, "suspended");
      await open(bucket, { versions: true });
      await refused("Make current image", async () => {
        if (bucket === "before") return put(bucket, "image", "new");
        await page.route(/partNumber=2/, async (route) => {
          const response = await route.fetch();
          await put(bucket, "image", "new");
          await route.fulfill({ response });
        });
      });
      assert.equal(await read(bucket, "image"), "new");
      assert.equal((await api("GET", `buckets/${bucket}`)).incomplete_uploads.count, 0);
    }
  });

  it("replaces all objects of one bucket only", async () => {
    for (const bucket of ["prod", "stage"]) {
      await api("POST", "buckets", { name: bucket });
      for (const key of ["a", "b"]) await put(bucket, key, "old");
      await open(bucket);
      await upload(page, [file("a", "new"), file("b", "new")], `Replace all 2 in ${bucket}`);
    }
    await sees(card(page, "Uploads"), "prod/a");
    await inspect(page, "objects-replace-all");
    await button(page, "Replace all 2 in stage").click();
    await sees(page, "2 of 4 uploaded");
    await closeUploads(page);
    assert.deepEqual([await read("prod", "a"), await read("stage", "a")], ["old", "new"]);
  });

  it("keeps the file that was chosen last for a name", async () => {
    await upload(page, [file("a", "first")], "An object of this name exists.");
    await upload(page, [file("a", "second"), file("b", "second")], "Replace all 2 in stage");
    const { reached } = await hold((method) => method === "PUT");
    await button(page, "Replace stage/a").click();
    const release = await reached;
    await upload(page, [file("a", "third")], /^Waiting$/);
    await release();
    await sees(page, "1 of 3 uploaded");
    assert.equal(await read("stage", "a"), "second");
    await button(page, "Replace stage/a").click();
    await sees(page, "2 of 3 uploaded");
    await closeUploads(page);
    assert.equal(await read("stage", "a"), "third");
  });

  it("sends no file while a cancelled one may still replace its object", async () => {
    await api("POST", "buckets", { name: "cancelled" });
    await put("cancelled", "a", "old");
    await open("cancelled");
    const replaceAndCancel = async (text, matches) => {
      await upload(page, [file("a", text)], "An object of this name exists");
      const { reached } = await hold(matches);
      await button(page, "Replace cancelled/a").click();
      const release = await reached;
      await button(page, "Cancel cancelled/a").click();
      return release;
    };
    await replaceAndCancel("x".repeat(300_000), (_, query) => query.has("partNumber"));
    const release = await replaceAndCancel("wrong", (method) => method === "PUT");
    assert.equal(await read("cancelled", "a"), "old");
    await upload(page, [file("a", "right")], "Waiting");
    await release();
    await sees(page, "cancelled/a was uploaded before it could be cancelled");
    await button(page.locator(".toasts"), "Close").click();
    await button(page, "Replace cancelled/a").click();
    await sees(page, "1 of 1 uploaded");
    await closeUploads(page);
    assert.equal(await read("cancelled", "a"), "right");

    const fail = await replaceAndCancel("unknown", (method) => method === "PUT");
    await fail(504);
    await sees(page, "cancelled/a may have been uploaded");
    await button(page.locator(".toasts"), "Close").click();
  });

  it("shows the error of a dialog that Escape has tried to close", async () => {
    const { reached } = await hold((method) => method === "DELETE");
    await button(page, "Delete a").click();
    const dialog = page.getByRole("dialog");
    await dialog.locator("footer button.primary").click();
    const fail = await reached;
    for (let presses = 0; presses < 3; ++presses) await page.keyboard.press("Escape");
    await fail(503);
    await dialog.getByRole("alert").waitFor();
    await button(dialog, "Cancel").click();
  });

  it("replaces only one object by a double click", async () => {
    const keys = [..."abcdefgh"];
    await api("POST", "buckets", { name: "clicked" });
    for (const key of keys) await put("clicked", key, "old");
    await open("clicked");
    const files = keys.map((key) => file(key, "new"));
    await upload(page, files, "Replace all 8");
    await button(page, "Replace clicked/a").dblclick({ delay: 50 });
    await sees(page, "1 of 8 uploaded");
    await button(page, "Replace all 7 in clicked").waitFor();
    await closeUploads(page);
    assert.deepEqual([await read("clicked", "a"), await read("clicked", "b")], ["new", "old"]);
  });

  it("drops a question whose response arrives after the user has moved on", async () => {
    for (const bucket of ["left", "shown"]) {
      await api("POST", "buckets", { name: bucket });
      await put(bucket, "logs/a", bucket);
    }
    await open("left");
    const { reached } = await hold((_, query) => query.get("bucket") === "left" && query.has("versioning"));
    await button(page, "Delete logs/").click();
    const release = await reached;
    await open("shown");
    await button(page, "Delete logs/").click();
    const dialog = page.getByRole("dialog");
    await dialog.waitFor();
    const late = page.waitForEvent("requestfinished", (request) => request.url().includes("bucket=left"));
    await release();
    await late;
    await dialog.getByLabel("Type “logs” to confirm").fill("logs");
    await dialog.locator("footer button.primary").click();
    await sees(page, "Deleted 1 object");
    assert.deepEqual([await read("left", "logs/a"), await read("shown", "logs/a")], ["left", 404]);
  });

  it("keeps the later versions of one that is locked, also across pages of the listing", async () => {
    await rig("request", "PUT", "held", null, { "x-amz-bucket-object-lock-enabled": "true" });
    const held = { "x-amz-object-lock-legal-hold": "ON", "x-amz-checksum-crc32": "AAAAAA==" };
    assert.equal((await rig("request", "PUT", "held", "doc", held)).status, 200);
    for (let number = 1; number <= 1000; ++number) await put("held", "doc", `version ${number}`);
    await open("held", { versions: true });
    const dialog = await submit(page, "Delete everything", { "Type “held” to confirm": "held" });
    await sees(dialog.getByRole("alert"), /Deleted 0 objects. doc:/i);
    assert.equal(await read("held", "doc"), "version 1000");
  });
});
