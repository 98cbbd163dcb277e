// A phone's screen, and whether the page fits it.
import { expect, type Page } from "@playwright/test";

export const PHONE = { width: 375, height: 812 };
/** What a finger needs, in pixels. */
const TAPPED_HEIGHT_MIN = 44;
const TOP_HEIGHT_MAX = 100;

/** The page is no wider than the screen, its top line leaves room, and whatever can be tapped is high enough. */
export async function expectFitsPhone(page: Page, view: string): Promise<void> {
  // Found and measured in one step. A locator takes two, and a row that leaves its list between them has no height.
  const { width, top, tapped } = await page.evaluate(() => ({
    width: document.documentElement.scrollWidth,
    top: document.querySelector(".top")?.clientHeight,
    tapped: [...document.querySelectorAll("a, button, input")]
      .filter((one) => one.checkVisibility({ visibilityProperty: true }))
      .map((one) => ({ text: one.textContent, height: Math.round(one.getBoundingClientRect().height) })),
  }));
  expect(width, view).toBeLessThanOrEqual(PHONE.width);
  expect(top, view).toBeLessThan(TOP_HEIGHT_MAX);
  expect(tapped, view).not.toEqual([]);
  expect(tapped.filter(({ height }) => height < TAPPED_HEIGHT_MIN), view).toEqual([]);
}
