// What a share group adds to the page of a group: its counts, its dead letters and their redrive.

import { useEffect, useState } from 'preact/hooks';
import { asApiError, change, post } from '../api.js';
import { command } from '../command.js';
import { Action, Banner, Pending, known, name, prose } from '../components/basics.js';
import { ChangeDialog } from '../components/dialog.js';
import { count, plural } from '../format.js';
import { html } from '../html.js';
import { href } from '../router.js';

const TOPIC_KEY = 'errors.deadletterqueue.topic.name';
const NAMED_ORIGINALS = 10;

/** @type {[keyof ShareCounts, string][]} */
export const SHARE_COUNTS = [['locked', 'Locked'], ['waiting', 'Waiting'], ['dead', 'Letters to write']];

/** @param {Group} group @returns {[string, View][]} */
export const shareStats = ({ unfinished, sum }) =>
  SHARE_COUNTS.map(([key, label]) => [label, known(unfinished?.[key], count, sum?.unknown_partitions ? '≥' : '')]);

/** The letters whose records are not reopened. @param {{ report: RedriveReport }} props */
function OtherLetters({ report: { unfinished, gone, topic_gone: topicGone, remaining, missing } }) {
  const named = missing.slice(0, NAMED_ORIGINALS).map(({ topic, partition, offset }) => html`<li>${name(topic)}/${partition}, offset ${count(offset)}</li>`);
  return html`${unfinished > 0 && html`<p>The group will get ${plural(unfinished, 'other record')} anyway.</p>`}
    ${gone + topicGone > 0 && html`<${Banner} tone="warning">${plural(gone + topicGone, 'record')} cannot be redriven, because the original is gone:<ul>${named}</ul><//>`}
    ${remaining > 0 && html`<${Banner} tone="warning">
      ${plural(remaining, 'letter')} left, because a partition is at its limit of unfinished records. Let the members work, and redrive again.
    <//>`}`;
}

/** @param {{ group: string }} props */
function Redrive({ group }) {
  const [{ plan, error }, setPreview] = useState(/** @type {{ plan?: RedriveReport, error?: unknown }} */ ({}));
  useEffect(() => {
    post('group/redrive', { group, dry_run: true }).then((report) => setPreview({ plan: report }), (thrown) => setPreview({ error: asApiError(thrown) }));
  }, [group]);
  const submit = async () => {
    /** @type {RedriveReport} */
    const report = await change('group/redrive', { group, dry_run: false });
    return html`<${Banner} tone="healthy">The group gets ${plural(report.reopened, 'record')} again.<//><${OtherLetters} report=${report} />`;
  };
  return html`<${ChangeDialog} title="Redrive dead letters" verb="Redrive" command=${command('group redrive', [group])} submit=${submit} incomplete=${!plan}>
    <p>This gives ${name(group)} the records of its dead letters since the last redrive, with all their attempts. No other group gets them again.</p>
    ${plan ? html`<p><b>${plural(plan.reopened, 'record')} to redrive.</b></p><${OtherLetters} report=${plan} />` : html`<${Pending} error=${error} />`}
  <//>`;
}

/** Says where the records go that the group gives up. @param {{ group: string, settings: Settings, refusal: Maybe<string> }} props */
export function DeadLetters({ group, settings: { settings, dead_letter_problem: problem }, refusal }) {
  const topic = settings.find(({ key }) => key === TOPIC_KEY)?.value;
  if (!topic) return html`<${Banner} tone="note">A record that this group gives up leaves no dead letter. To keep those, set <code>${TOPIC_KEY}</code>.<//>`;
  const letters = href('topic', { name: topic, by: 'header', q: `__dlq.errors.group=${group}` });
  const action = html`<${Action} refusal=${refusal} dialog=${html`<${Redrive} group=${group} />`}>Redrive<//>`;
  return html`<${Banner} tone=${problem ? 'warning' : 'note'} action=${action}>
    <p>Records that this group gives up become <a href=${letters}>dead letters in ${name(topic)}</a>.</p>
    ${problem && html`<p><b>They have to wait:</b> ${prose(problem)}</p>`}
  <//>`;
}
