/**
 * Recognizes common workloads that no built-in model checks, so that a refusal can name the right tool.
 * `docs/guides/checking.md` has the same table.
 */
import type { JepsenFields } from './jepsen-events.ts'
import { isTransaction } from './jepsen-keys.ts'

const hasStep = ({ value }: JepsenFields, ...kinds: readonly string[]): boolean =>
  Array.isArray(value) && value.some((step) => Array.isArray(step) && kinds.includes(step[0]))

const workloads: readonly (readonly [
  name: string,
  tool: string,
  isShownBy: (record: JepsenFields) => boolean,
])[] = [
  ["Jepsen's bank workload", 'elle-cli --model bank', ({ f }) => f === 'transfer'],
  [
    "Jepsen's Kafka workload",
    'the checker of jepsen.tests.kafka',
    (record) => record['f'] === 'poll' || record['f'] === 'subscribe' || hasStep(record, 'send', 'poll'),
  ],
  ["Maelstrom's broadcast workload", "Jepsen's checker set-full", ({ f }) => f === 'broadcast'],
  ["Jepsen's workload of unique IDs", "Jepsen's checker unique-ids", ({ f }) => f === 'generate'],
  ["Maelstrom's echo workload", 'maelstrom test -w echo', ({ f }) => f === 'echo'],
  ["Jepsen's causal workload", 'the checker of jepsen.tests.causal', ({ f }) => f === 'read-init'],
  [
    "etcd's robustness test, or another history of Porcupine",
    'Porcupine, with the model of that test',
    (record) => 'Input' in record && 'Call' in record,
  ],
  [
    "Jepsen's long-fork workload",
    'elle-cli --model long-fork',
    ({ f, value }) => (f === 'read' || f === 'write') && isTransaction(value),
  ],
]

/** A sentence that names the workload and its tool. */
export function adviceOnWorkload(records: readonly JepsenFields[]): string | undefined {
  // Some tests of list-append name a transaction after its only step.
  if (records.some((record) => hasStep(record, 'append'))) return undefined
  const [name, tool] = workloads.find(([, , isShownBy]) => records.some(isShownBy)) ?? []
  return name && `this looks like ${name}, which no built-in model checks; use ${tool}`
}
