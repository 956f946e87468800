// With 10,000 users in one group, each list shows one page, and finds any of them.
import assert from "node:assert/strict";
import { adminPage, button, go, inspect, perform, sees, story } from "./support.mjs";

story("10,000 users", (it) => {
  let page;
  const rowsBecome = (count) =>
    page.waitForFunction((rows) => document.querySelectorAll("tbody tr").length === rows, count);

  async function pageAndSearch(name, first, second) {
    await sees(page, first);
    await rowsBecome(25);
    await inspect(page, `many-${name}`);
    const top = await page.locator("tbody tr").first().textContent();
    await button(page, "Next").click();
    await sees(page, second);
    await page.waitForFunction((text) => document.querySelector("tbody tr").textContent !== text, top);
    await page.getByRole("searchbox").fill("user-05000");
    await rowsBecome(1);
    assert.match(await page.locator("tbody").textContent(), /user-05000/);
  }

  it("pages and searches users", async () => {
    page = await adminPage({ viewport: { width: 375, height: 700 } });
    await go(page, "users");
    await pageAndSearch("users", "1–25 of 10,001", "26–50 of 10,001");
  });

  it("pages and searches the audit log", async () => {
    await go(page, "audit");
    await pageAndSearch("audit", "Page 1", "Page 2");
  });

  it("pages and searches a group's users", async () => {
    await go(page, "groups", "everyone");
    await pageAndSearch("members", "1–25 of 10,000", "26–50 of 10,000");
    await perform(page, "Remove user-05000");
    await sees(page, "Nothing matches");
  });
});
