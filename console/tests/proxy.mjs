// Behind nginx. The first node has the example configuration, and the second nginx's defaults.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { closeUploads, downloadSelected, file, largeFile, upload } from "./files.mjs";
import { button, go, newPage, nodes, otherHosts, perform, rig, sees, story } from "./support.mjs";

const [consoleHost, s3Host, defaultHost] = nodes[0].proxies;
otherHosts.push(...nodes[0].proxies);

async function openBucket(origin, number) {
  const page = await newPage({ ignoreHTTPSErrors: true });
  await page.goto(`${origin}/${new URL((await rig("cli", number, "console")).url).hash}`);
  await page.locator("aside").waitFor();
  await go(page, "objects", "files");
  return page;
}

story("a proxy", (it) => {
  it("uploads, downloads and shares through the example", async () => {
    const page = await openBucket(`https://${consoleHost}`, 0);
    const large = largeFile("large", 20);
    await upload(page, [large]);
    await closeUploads(page);
    await page.getByLabel("Select large").check();
    assert.ok((await downloadSelected(page, 1)).large.equals(readFileSync(large)));
    const [link] = await perform(page, "Share large");
    assert.equal(new URL(link).origin, `https://${s3Host}`);
    assert.equal(await page.evaluate(async () => (await fetch("/metrics")).status), 403);
    await go(page, "objects");
    await perform(page, "S3 address", { "S3 address": `http://${s3Host}` });
    await go(page, "objects", "files");
    await page.getByLabel("Select large").check();
    await button(page, "Download selected").click();
    await sees(page, "the S3 address needs HTTPS too");
  });

  it("names the cure for each of the defaults", async () => {
    const page = await openBucket(`http://${defaultHost}`, 1);
    await upload(page, [largeFile("refused", 2)], "client_max_body_size");
    await closeUploads(page);
    await upload(page, [file("small", "text")]);
    await closeUploads(page);
    await button(page, "Download small").click();
    await sees(page, "Set s3.public_hosts");
    await go(page, "objects");
    await perform(page, "S3 address", { "S3 address": nodes[1].endpoints.s3 });
    await go(page, "objects", "files");
    await page.getByLabel("Select small").check();
    assert.equal(String((await downloadSelected(page, 1)).small), "text");
    await rig("signal", 1, "kill");
    await upload(page, [file("late", "text")], "A proxy can't reach the node");
    await rig("signal", 1, "start");
  });
});
