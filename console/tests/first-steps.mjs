// A new single node: the login, every page while it is empty, and one volume by keyboard.
import assert from "node:assert/strict";
import { api, button, card, go, inspect, newPage, origin, rig, SECTIONS, sees, story } from "./support.mjs";

story("the first steps", (it) => {
  let page;

  it("logs in once by a link, and removes it from the address", async () => {
    const { url } = await rig("cli", 0, "console");
    page = await newPage();
    await page.goto(url);
    await sees(card(page, "Is my data safe?"), "No redundancy");
    assert.equal(page.url(), `${origin()}/#/`);
    assert.equal(await page.evaluate(() => document.cookie), "");
    await page.reload();
    await sees(page, "Is it fast?");

    const second = await newPage();
    await second.goto(url);
    await sees(second, "The link has been used or has expired");
    await inspect(second, "login");
    await second.context().close();
  });

  it("shows every page", async () => {
    for (const section of SECTIONS) {
      await go(page, section);
      await page.locator(`nav a[aria-current][href="#/${section}"]`).waitFor();
      await inspect(page, `empty-${section}`, { accessibility: section === "overview" });
      assert.deepEqual(await page.getByRole("alert").allTextContents(), [], section);
    }
  });

  it("creates a volume by keyboard alone", async () => {
    const tabTo = async (name) => {
      for (let tabs = 0; (await page.evaluate(() => document.activeElement.textContent)) !== name; ++tabs) {
        assert.ok(tabs < 40, `Tab does not reach ${name}`);
        await page.keyboard.press("Tab");
      }
    };
    await page.reload();
    await page.locator("aside").waitFor();
    await tabTo("Volumes");
    await page.keyboard.press("Enter");
    await sees(page, "There are no volumes yet.");
    await tabTo("Create volume");
    await page.keyboard.press("Enter");
    await page.getByRole("dialog").waitFor();
    await page.keyboard.press("Escape");
    await page.locator("dialog").waitFor({ state: "detached" });
    await page.keyboard.press("Enter");
    await page.getByRole("dialog").waitFor();
    await page.keyboard.type("vm1");
    await page.keyboard.press("Tab");
    await page.keyboard.type("1 GiB\n");
    await sees(page, "nvme connect -t tcp");
    assert.equal((await api("GET", "volumes/vm1")).bytes, 2 ** 30);
  });

  it("keeps the language and the theme, and logs out", async () => {
    await button(page, "Dark").click();
    await button(page, "中文").click();
    await page.reload();
    await button(page, "扩容").waitFor();
    assert.deepEqual(
      await page.evaluate(() => [document.documentElement.lang, document.documentElement.dataset.theme]),
      ["zh-CN", "dark"],
    );
    await button(page, "退出").click();
    await button(page, "登录").waitFor();
    assert.deepEqual(await page.context().cookies(), []);
  });
});
