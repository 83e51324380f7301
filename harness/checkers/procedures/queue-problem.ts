/**
 * Prepares the search of a queue with repeated values. The n-th value to enter is the n-th to leave, and real
 * time bounds the rank of each dequeue. A wrong order of enqueues is therefore refused at once, instead of
 * when its values reach the front. The values that no client can have received are all alike.
 */
import { byCall, byReturn, type Timed } from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'
import type { Problem } from '../models/model.ts'
import { countBefore } from '../sorted.ts'
import type { QueueHistory } from './queue-order.ts'
import { runningBest } from './real-time.ts'

interface State {
  readonly entered: number
  readonly items: readonly (ValueKey | null)[]
}

interface Move {
  readonly type: 'enqueue' | 'dequeue' | 'empty' | 'pending'
  readonly value: ValueKey
}

export function queueProblem({ enqueues, dequeues, empty, pending }: QueueHistory): Problem<State, Move> {
  const received = [...dequeues.values()].flat().sort(byReturn)
  const takers = [...received, ...pending].sort(byCall)
  const rankMin = ({ callMs }: Timed): number => countBefore(received, ({ returnMs }) => returnMs < callMs)
  const rankMax = ({ returnMs }: Timed): number => countBefore(takers, ({ callMs }) => callMs <= returnMs) - 1
  const latest = new Map([...dequeues].map(([value, list]) => [value, runningBest(list, rankMin, rankMax)]))
  // Every value of a lower rank went to a dequeue that returned.
  const certainCount = pending.reduce((count, each) => Math.min(count, rankMin(each)), received.length)
  const movesOf = (type: Move['type'], list: readonly Timed[], value: ValueKey = '') =>
    list.map(({ id, callMs, returnMs }) => ({
      id,
      callMs,
      returnMs,
      input: { type, value },
      output: undefined,
    }))
  return {
    operations: [
      ...[...enqueues].flatMap(([value, list]) => movesOf('enqueue', list, value)),
      ...[...dequeues].flatMap(([value, list]) => movesOf('dequeue', list, value)),
      ...movesOf('empty', empty),
      ...movesOf('pending', pending),
    ],
    model: {
      init: () => ({ entered: 0, items: [] }),
      isReadOnly: ({ type }) => type === 'empty',
      step: (state, { type, value }) => {
        const { entered, items } = state
        if (type === 'empty') return [items.length === 0, state]
        if (type !== 'enqueue')
          return [type === 'pending' || items[0] === value, { entered, items: items.slice(1) }]
        const taker = latest.get(value)?.((rank) => rank <= entered)
        const isReceivable = taker !== undefined && entered <= rankMax(taker)
        const next = { entered: entered + 1, items: [...items, isReceivable ? value : null] }
        return [isReceivable || entered >= certainCount, next]
      },
    },
  }
}
