// What the browser tests share. tests/lib/cairntest/browser.py starts them, and describes the nodes.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { chromium } from "playwright-core";

const setup = JSON.parse(process.env.CAIRN_BROWSER_TEST);
export const nodes = setup.nodes;
export const origin = (number = 0) => `http://${nodes[number].endpoints.admin}`;
export const MARKUP = `<img src=x onerror="document.title='pwned'">&amp;`;

export async function rig(action, ...values) {
  const response = await fetch(`${setup.rig}/${action}`, { method: "POST", body: JSON.stringify(values) });
  return response.json();
}

/** The admin API, to prepare a test and to see what the console has done. */
export async function api(method, path, body, number = 0) {
  const headers = { Authorization: `Bearer ${nodes[0].admin_token}` };
  const response = await fetch(`${origin(number)}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  const answer = await response.json();
  assert.ok(response.ok || method === "GET", `${method} ${path}: ${JSON.stringify(answer)}`);
  return response.ok ? answer : response.status;
}

const browser = await chromium.launch({
  executablePath: setup.chromium,
  args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
});
const complaints = [];
/** Servers of the test that pages may visit beside the nodes. */
export const otherHosts = [];

/** Runs the tests in their order. The last one fails if any page has thrown, or has left the cluster's ports. */
export function story(title, tests) {
  describe(title, () => {
    let hasFailed = false;
    tests((name, test) =>
      it(name, async (context) => {
        if (hasFailed) return context.skip("it builds on a step that has failed");
        await test().catch(async (error) => {
          hasFailed = true;
          const pages = browser.contexts().flatMap((one) => one.pages());
          const texts = await Promise.all(pages.map((page) => page.locator("main, dialog").allInnerTexts()));
          error.stack += `\nThe pages show: ${texts.flat().join(" | ").replace(/\s+/g, " ").slice(-1200)}`;
          throw error;
        });
      }),
    );
    it("has had no error in any page", async () => {
      await browser.close();
      assert.deepEqual(complaints, []);
    });
  });
}

export async function newPage(options = {}) {
  const context = await browser.newContext({ viewport: { width: 1360, height: 860 }, locale: "en-US", ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(Number(process.env.CAIRN_BROWSER_TIMEOUT_MS ?? 60_000));
  page.on("pageerror", (error) => complaints.push(String(error)));
  page.on("console", (line) => /Content Security Policy/.test(line.text()) && complaints.push(line.text()));
  const hosts = nodes.flatMap(({ endpoints }) => [endpoints.admin, endpoints.s3]).concat(otherHosts);
  context.on("request", (request) => {
    const url = new URL(request.url());
    if (url.protocol !== "blob:" && !hosts.includes(url.host)) complaints.push(`request to ${url.href}`);
  });
  return page;
}

/** By the link of `cairn console`. */
export async function adminPage(options, number = 0) {
  const page = await newPage(options);
  await page.goto((await rig("cli", number, "console")).url);
  await page.locator("aside").waitFor();
  return page;
}

export async function logIn(fields, number = 0, options = {}) {
  const page = await newPage(options);
  await page.goto(origin(number));
  if (fields.Password) await page.getByLabel("User", { exact: true }).check();
  else if (!fields.Token) await page.getByLabel("S3 access key").check();
  await fill(page, fields);
  await button(page, "Log in").click();
  await page.locator("aside").waitFor();
  return page;
}

export async function go(page, ...parts) {
  await page.evaluate((hash) => (location.hash = hash), "#/" + parts.map(encodeURIComponent).join("/"));
}

export const button = (within, name) => within.getByRole("button", { name, exact: true });
export const card = (page, name) => page.getByRole("region", { name, exact: true });
export const sees = (within, text) => within.getByText(text).first().waitFor();

async function fill(within, fields) {
  for (const [label, value] of Object.entries(fields)) {
    const field = within.getByLabel(label, { exact: true });
    if (typeof value === "boolean") await field.setChecked(value);
    else if ((await field.evaluate((element) => element.tagName)) === "SELECT") await field.selectOption(value);
    else await field.fill(value);
  }
}

/** Opens a dialog with the button, fills it in and submits it. Returns the dialog, which may still be open. */
export async function submit(within, name, fields = {}, asks) {
  await button(within, name).click();
  const dialog = (within.page?.() ?? within).getByRole("dialog");
  if (asks) await sees(dialog, asks);
  await fill(dialog, fields);
  await dialog.locator("footer button.primary").click();
  return dialog;
}

/** The same, for a step that succeeds. Returns the code that its outcome shows. */
export async function perform(within, name, fields, asks) {
  const dialog = await submit(within, name, fields, asks);
  await button(dialog, "Working…").waitFor({ state: "detached" });
  assert.deepEqual(await dialog.getByRole("alert").allTextContents(), []);
  const code = await dialog.locator("pre code").allTextContents();
  if (await button(dialog, "Done").isVisible()) await button(dialog, "Done").click();
  await dialog.waitFor({ state: "detached" });
  return code;
}

export async function chooseFiles(page, files) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button(page, "Upload files").click()]);
  await chooser.setFiles(files);
}

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** The page has loaded, fits its window, and passes the rules of WCAG 2.1 AA that a program can check. */
export async function inspect(page, name, { accessibility = true } = {}) {
  await page.locator("h1").waitFor();
  await page.waitForFunction(() => !document.querySelector(".late"));
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
  if (process.env.CAIRN_SCREENSHOTS) {
    await page.screenshot({ path: `${process.env.CAIRN_SCREENSHOTS}/${name}.png`, fullPage: true });
  }
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  assert.equal(await page.locator("main img[src=x], dialog img").count(), 0, `${name} has rendered a name as markup`);
  assert.equal(await page.getByText("This page can't be shown").count(), 0, name);
  if (!accessibility) return;
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(AXE);
  const { violations } = await page.evaluate(() =>
    globalThis.axe.run({ runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"] }),
  );
  assert.deepEqual(
    violations.map(({ id, nodes: found }) => `${name}: ${id}: ${found[0].html}`),
    [],
  );
}

export const SECTIONS = [
  ...["overview", "performance", "nodes", "pools", "backups", "support", "volumes", "snapshots", "hosts"],
  ...["file-systems", "shares", "buckets", "objects", "users", "groups", "policies", "keys", "client-keys"],
  ...["tokens", "audit"],
];
