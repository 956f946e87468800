// With 10,000 volumes and a million objects, a page loads only what it shows.
import assert from "node:assert/strict";
import { adminPage, button, go, inspect, SECTIONS, sees, story } from "./support.mjs";

/** The list of all volumes has megabytes. */
const MOST_RESPONSE_BYTES = 32 * 1024;

story("a large cluster", (it) => {
  let page;
  const sizes = [];
  const rows = () => page.locator("tbody tr").count();

  it("pages and searches volumes", async () => {
    page = await adminPage();
    page.on("response", (response) => sizes.push([Number(response.headers()["content-length"]), response.url()]));
    await go(page, "volumes");
    await sees(page, "1–25 of 10,000");
    await inspect(page, "large-volumes");
    await button(page, "Next").click();
    await sees(page, "vm-00025");
    await page.getByRole("searchbox").fill("0999");
    await sees(page, "vm-09999");
    assert.equal(await rows(), 11);
    await go(page, "hosts", "rack-0");
    await sees(page, "1–25 of 1,000");
  });

  it("pages and searches objects", async () => {
    await go(page, "buckets");
    await sees(page, "1,000,000");
    await go(page, "objects", "million");
    await sees(page, "folder-000/");
    await button(page, "Next").click();
    await sees(page, "folder-098/");
    await go(page, "objects", "million", "flat/");
    await sees(page, "0000049");
    assert.equal(await rows(), 50);
    await inspect(page, "large-objects");
    await page.getByRole("searchbox").fill("049999");
    await sees(page, "0499999");
    assert.equal(await rows(), 10);
    await page.getByLabel("Show versions").check();
    await sees(page, "Current");
  });

  it("gets no large response on any page", async () => {
    for (const section of SECTIONS) {
      await go(page, section);
      await page.locator(`nav a[aria-current][href="#/${section}"]`).waitFor();
      await inspect(page, `large-${section}`, { accessibility: false });
    }
    const [largest] = sizes.sort(([a], [b]) => b - a);
    console.log(`the largest of ${sizes.length} responses: ${largest.join(" bytes from ")}`);
    assert.ok(largest[0] < MOST_RESPONSE_BYTES, largest.join());
  });
});
