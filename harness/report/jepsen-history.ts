/**
 * Writes a history in Jepsen's format: EDN, with one invocation or completion on each line. An operation is a
 * transaction of reads and writes, `[[:r "a" "1"] [:w "b" nil]]`, as in Elle's rw-register test. An absent
 * key is nil. Revisions are left out, so another checker relies on nothing that the store claims about order.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { partitionsOf } from '../checkers/partition.ts'
import { selectedKeys } from '../checkers/sorted.ts'
import {
  branchOf,
  type KeyEntry,
  isOk,
  type OkOperation,
  type HistoryOperation,
  type TransactionStep,
} from '../history/history.ts'

type Micro = readonly [kind: 'r' | 'w', key: string, value: string | undefined]

interface Line {
  readonly atMs: number
  readonly type: 'invoke' | 'ok' | 'info'
  readonly operation: object
  readonly value: readonly Micro[]
}

/**
 * Has the operations that `linearizable` checks. It omits failed requests, and requests of unknown outcome
 * that cannot have mattered.
 */
export function jepsenHistory(operations: readonly HistoryOperation[]): string {
  const lines = partitionsOf(operations).flatMap(({ keys, completed, possible }) => [
    ...completed.flatMap((operation) => linesOf(operation, observedBy(operation, keys))),
    // List each possible effect separately. It is unknown which branch of a guarded write ran, and which keys
    // a lease still had when it expired.
    ...possible.flatMap(({ operation }) => {
      const { success, failure } = operation.request
      const isExpiry = success.some((step) => step.type === 'delete' && step.lease !== undefined)
      const branches = isExpiry ? success.map((step) => [step]) : [success, failure]
      const writes = branches.map((branch) => branch.flatMap((step) => writesOf(step, keys)))
      return writes.filter((value) => value.length > 0).flatMap((value) => linesOf({ ...operation }, value))
    }),
  ])
  // Equal times count as concurrent. A process that has crashed in Jepsen's sense is never used again.
  lines.sort(
    (one, other) => one.atMs - other.atMs || Number(one.type !== 'invoke') - Number(other.type !== 'invoke'),
  )
  const processes = new Map<object, number>()
  const free = new Array<number>()
  let count = 0
  const text = lines.map(({ atMs, type, operation, value }, index) => {
    if (type === 'invoke') processes.set(operation, free.pop() ?? count++)
    const process = processes.get(operation) ?? 0
    if (type === 'ok') free.push(process)
    const micros = value.map(
      ([kind, key, found]) => `[:${kind} ${JSON.stringify(key)} ${JSON.stringify(found) ?? 'nil'}]`,
    )
    return `{:index ${index}, :time ${Math.round(atMs * 1e6)}, :type :${type}, :process ${process}, :f :txn, :value [${micros.join(' ')}]}\n`
  })
  return text.join('')
}

function linesOf(operation: HistoryOperation, value: readonly Micro[]): readonly Line[] {
  const asked = value.map(([kind, key, found]): Micro => [kind, key, kind === 'w' ? found : undefined])
  return [
    { atMs: operation.callMs, type: 'invoke', operation, value: asked },
    {
      atMs: Math.max(operation.callMs, operation.returnMs),
      type: isOk(operation) ? 'ok' : 'info',
      operation,
      value,
    },
  ]
}

function observedBy({ request, outcome }: OkOperation, keys: readonly string[]): readonly Micro[] {
  const guards = request.guards
    .map((guard): Micro | undefined => {
      if (!outcome.succeeded) return undefined
      if ('value' in guard) return ['r', guard.key, guard.value]
      return guard.modRevision === 0 ? ['r', guard.key, undefined] : undefined
    })
    .filter(isDefined)
  const effects = branchOf(request, outcome.succeeded).flatMap((step, index) => [
    ...readsOf(step, outcome.results[index], keys),
    ...writesOf(step, keys),
  ])
  return [...guards, ...effects]
}

function readsOf(
  step: TransactionStep,
  found: readonly KeyEntry[] | undefined,
  keys: readonly string[],
): readonly Micro[] {
  if (!found || (step.type === 'put' && step.isBlind)) return []
  const lastKey = step.type === 'get' && found.length === step.limit ? found.at(-1)?.key : undefined
  return [...selectedKeys(keys, step)]
    .filter((key) => lastKey === undefined || key <= lastKey)
    .map((key) => ['r', key, found.find((entry) => entry.key === key)?.value])
}

function writesOf(step: TransactionStep, keys: readonly string[]): readonly Micro[] {
  if (step.type === 'put') return [['w', step.key, step.value]]
  return step.type === 'delete' ? [...selectedKeys(keys, step)].map((key) => ['w', key, undefined]) : []
}
