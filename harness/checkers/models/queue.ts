/** A first-in, first-out queue. A dequeue returns null if it is empty. */
import { type ValidOperation, isAbsent, isCompleted } from '../../history/model-operation.ts'
import { type ValueKey, valueKey } from '../../history/values.ts'
import { decideQueue, type QueueHistory } from '../procedures/queue-order.ts'
import { QueueSpace } from '../procedures/queue-space.ts'
import { addTo } from '../sorted.ts'
import type { CatalogModel } from './model.ts'

export type QueueInput = { readonly type: 'enqueue'; readonly value: unknown } | { readonly type: 'dequeue' }

export function queue(): CatalogModel<unknown[], QueueInput, unknown> {
  return {
    inputFields: { enqueue: ['value'], dequeue: [] },
    problemOf: (operation) => {
      const { input, output } = operation
      if (input.type === 'enqueue' && output === false && input.value !== false)
        return 'has failed, so it must be left out'
      if (input.type === 'enqueue') return isAbsent(input.value) ? 'needs a value other than null' : undefined
      return isCompleted(operation) && output === undefined
        ? 'needs a value or null as its output'
        : undefined
    },
    init: () => [],
    step: (items, input, output) =>
      input.type === 'enqueue'
        ? [true, [...items, input.value]]
        : [isTaken(items[0], output), items.slice(1)],
    instance: () => {
      const items: unknown[] = []
      let head = 0
      return (input, output) =>
        input.type === 'enqueue'
          ? items.push(input.value) > 0
          : isTaken(head < items.length ? items[head++] : null, output)
    },
    stateKey: (items) => items,
    isReadOnly: ({ type }, output) => type === 'dequeue' && output === null,
    decide: (operations) => decideQueue(historyOf(operations)),
    simplify: (operations, budget) => new QueueSpace(historyOf(operations), budget),
  }
}

function historyOf(operations: readonly ValidOperation<QueueInput>[]): QueueHistory {
  const enqueues = new Map<ValueKey, ValidOperation[]>()
  const dequeues = new Map<ValueKey, ValidOperation[]>()
  const empty = new Array<ValidOperation>()
  const pending = new Array<ValidOperation>()
  for (const operation of operations) {
    const { input, output } = operation
    if (input.type === 'enqueue') addTo(enqueues, valueKey(input.value), operation)
    else if (output === undefined) pending.push(operation)
    else if (output === null) empty.push(operation)
    else addTo(dequeues, valueKey(output), operation)
  }
  return { enqueues, dequeues, empty, pending }
}

function isTaken(first: unknown, output: unknown): boolean {
  return output === undefined || valueKey(output) === valueKey(first)
}
