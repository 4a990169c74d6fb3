/** Asks every region of a watch once, and linearizably. */
import type { Kit } from "../calls/call-context.js";
import type { Page, PageRequests, Question } from "./page-requests.js";
import type { Part } from "./position.js";

/** No page is asked to be smaller, however many regions there are. */
export const LEAST_PAGE_BYTES = 16 << 10;

/** In key order: a page from each region, and the position at which those begin, or from which they can go on. */
export async function askAll(
  kit: Kit,
  requests: PageRequests,
  questions: readonly Question[],
  timeoutMs: number,
): Promise<{ readonly pages: readonly Page[]; readonly position: Part[] }> {
  const deadlineMs = kit.clock.monotonicMs() + timeoutMs;
  const answered: { readonly page: Page; readonly part: Part }[] = [];
  const ask = async (question: Question): Promise<void> => {
    const leftMs = Math.max(1, deadlineMs - kit.clock.monotonicMs());
    const page = await requests.ask(question, { timeoutMs: leftMs, waitMs: 0, maxBytes: LEAST_PAGE_BYTES });
    if ("changes" in page)
      answered.push({ page, part: { ...question, from: page.oldest ?? question.from ?? page.next } });
    else await Promise.all(page.map(ask));
  };
  await Promise.all(questions.map(ask));
  answered.sort((a, b) => (a.page.start < b.page.start ? -1 : 1));
  return { pages: answered.map(({ page }) => page), position: answered.map(({ part }) => part) };
}
