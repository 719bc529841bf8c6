// Finds the lines in which two texts differ.

/** Beyond so many pairs of lines, all between the first and the last change counts as changed. */
const MOST_PAIRS = 4000000;
const CONTEXT_LINES = 4;

/** @typedef {{ kind: 'same' | 'removed' | 'added' | 'skipped', text: string }} Line */

/** @param {Line['kind']} kind @param {string[]} texts @returns {Line[]} */
const lines = (kind, texts) => texts.map((text) => ({ kind, text }));

/** A member that is added at the end gives the one before it a comma, which is no change. @param {string} line */
const content = (line) => line.replace(/,?\s*$/, '');

/** Keeps the longest sequence of lines that both have. @param {string[]} before @param {string[]} after @returns {Line[]} */
function aligned(before, after) {
  if (before.length * after.length > MOST_PAIRS) return [...lines('removed', before), ...lines('added', after)];
  const [old, now] = [before, after].map((all) => all.map(content));
  const width = now.length + 1;
  const shared = new Uint16Array((old.length + 1) * width);
  for (let row = old.length - 1; row >= 0; row -= 1) {
    for (let column = now.length - 1; column >= 0; column -= 1) {
      const at = row * width + column;
      shared[at] = old[row] === now[column] ? shared[at + width + 1] + 1 : Math.max(shared[at + width], shared[at + 1]);
    }
  }
  /** @type {Line[]} */
  const result = [];
  for (let row = 0, column = 0; row < old.length || column < now.length; ) {
    const at = row * width + column;
    const isRemoved = column === now.length || (row < old.length && shared[at + width] >= shared[at + 1]);
    const kind = old[row] === now[column] ? 'same' : isRemoved ? 'removed' : 'added';
    result.push({ kind, text: kind === 'removed' ? before[row] : after[column] });
    row += Number(kind !== 'added');
    column += Number(kind !== 'removed');
  }
  return result;
}

/** Returns the changed lines with their neighbours, and one line for each gap. @param {string[]} before @param {string[]} after */
export function difference(before, after) {
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && content(before[start]) === content(after[start])) start += 1;
  let end = 0;
  while (start + end < shorter && content(before[before.length - 1 - end]) === content(after[after.length - 1 - end])) end += 1;
  const middle = aligned(before.slice(start, before.length - end), after.slice(start, after.length - end));
  const all = [...lines('same', after.slice(0, start)), ...middle, ...lines('same', after.slice(after.length - end))];
  const isShown = all.map((_, at) => all.slice(Math.max(at - CONTEXT_LINES, 0), at + CONTEXT_LINES + 1).some(({ kind }) => kind !== 'same'));
  return all.flatMap((line, at) => (isShown[at] ? [line] : at === 0 || isShown[at - 1] ? lines('skipped', ['…']) : []));
}
