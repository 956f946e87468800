// The object browser with each setting of a bucket, and with many objects at once.
import assert from "node:assert/strict";
import { closeUploads, downloadSelected, file, largeFile, upload } from "./files.mjs";
import { adminPage, api, button, go, inspect, perform, rig, sees, story, submit } from "./support.mjs";

story("settings of buckets, and many objects", (it) => {
  let page;
  const select = (name) => page.getByLabel(`Select ${name}`, { exact: true }).check();

  it("uploads, creates a folder and restores a version in each bucket", async () => {
    page = await adminPage();
    const large = largeFile("large", 17);
    for (const bucket of ["locked", "encrypted", "suspended"]) {
      await go(page, "objects", bucket);
      await sees(page.locator("h1"), bucket);
      await perform(page, "New folder", { Name: "folder" });
      for (const one of [large, file("small", "text")]) {
        await upload(page, [one]);
        await closeUploads(page);
      }
      await page.getByLabel("Show versions").check();
      await perform(page, "Make current a+b ?é", {}, bucket === "suspended" ? "destroys" : "A copy of");
    }
  });

  it("restores a version that is larger than its listed size", async () => {
    await go(page, "objects", "swift");
    await sees(page.locator("h1"), "swift");
    await page.getByLabel("Show versions").check();
    await perform(page, "Make current manifest", {}, "A copy of");
  });

  it("names the object that a lock protects", async () => {
    await go(page, "objects", "locked");
    await sees(page.locator("h1"), "locked");
    await page.getByLabel("Show versions").check();
    await sees(page, "Earlier");
    await select("small");
    const dialog = await submit(page, "Delete selected");
    await sees(dialog.getByRole("alert"), /Deleted 0 objects. small:/i);
    await button(dialog, "Cancel").click();
  });

  it("replaces all with one click, and downloads a selection", async () => {
    await api("POST", "buckets", { name: "many" });
    await rig("put", "many", "folder/inner", "x");
    await go(page, "objects", "many");
    await sees(page.locator("h1"), "many");
    const files = (text) => Array.from({ length: 60 }, (_, at) => file(`n${at + 10}`, `${text} ${at + 10}`));
    await upload(page, files("old"));
    await closeUploads(page);
    await upload(page, files("new"), "Replace all 60");
    await button(page, "Replace all 60 in many").click();
    await sees(page, "60 of 60 uploaded");
    await closeUploads(page);
    for (let number = 10; number < 22; ++number) await select(`n${number}`);
    await inspect(page, "objects-selected");
    const saved = await downloadSelected(page, 12);
    for (let number = 10; number < 22; ++number) assert.equal(String(saved[`n${number}`]), `new ${number}`);
  });

  it("deletes a selection that has a folder", async () => {
    await page.getByLabel("Select this page").check();
    await perform(page, "Delete selected", { "Type “many” to confirm": "many" }, "everything in 1 folder");
    await sees(page, "Deleted 50 objects.");
  });
});
