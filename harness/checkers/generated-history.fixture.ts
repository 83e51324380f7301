/** Valid histories of objects whose implementations share no code with their models. */
import { pick, type Random } from '../../lib/platform/random.ts'
import type { ModelOperation } from '../history/model-operation.ts'

export type Generated = ModelOperation<unknown, unknown>

/** Chooses the next request. Calling `perform` applies it, and returns the response. */
type Subject = () => readonly [input: unknown, perform: () => unknown]

interface Values {
  readonly random: Random
  /** One to write, and one of those that were written lately. */
  fresh(): number
  recent(): number
}

const registerOf =
  (types: readonly string[]) =>
  ({ random, fresh, recent }: Values): Subject => {
    let held: number | null = null
    return () => {
      const type = pick(random, types)
      if (type === 'read') return [{ type }, () => held]
      if (type === 'delete')
        return [
          { type },
          () => {
            held = null
          },
        ]
      const expected = random.int(3) === 0 ? held : recent()
      const value = fresh()
      if (type === 'write')
        return [
          { type, value },
          () => {
            held = value
          },
        ]
      return [{ type, expected, value }, () => held === expected && (held = value) === value]
    }
  }

const setOf =
  (types: readonly string[]) =>
  ({ random, fresh, recent }: Values): Subject => {
    const held = new Set<number>()
    return () => {
      const type = pick(random, types)
      if (type === 'read') return [{ type }, () => [...held].reverse()]
      const value = type === 'add' ? fresh() : recent()
      if (type === 'contains') return [{ type, value }, () => held.has(value)]
      const change = () => (type === 'add' ? held.size < held.add(value).size : held.delete(value))
      return [
        { type, value },
        random.int(2) === 0
          ? change
          : () => {
              change()
            },
      ]
    }
  }

/** Each name begins with that of its model. */
export const subjects = {
  register: registerOf(['read', 'write']),
  'register with cas': registerOf(['read', 'write', 'cas']),
  'register with cas and delete': registerOf(['read', 'read', 'write', 'cas', 'cas', 'cas', 'delete']),
  'set that grows': setOf(['add', 'add', 'read']),
  'set without read': setOf(['add', 'remove', 'contains']),
  set: setOf(['add', 'add', 'remove', 'contains', 'read']),
  multiRegister: ({ random, fresh }): Subject => {
    const held = new Map<number, number | null>()
    return () => {
      const value = Array.from({ length: 1 + random.int(3) }, () =>
        random.int(2) === 0
          ? (['r', random.int(2), null] as const)
          : (['w', random.int(2), fresh() || null] as const),
      )
      const perform = () =>
        value.map(([kind, key, next]) => [
          kind,
          key,
          (kind === 'w' ? held.set(key, next) : held).get(key) ?? null,
        ])
      return [{ type: 'txn', value }, perform]
    }
  },
  listAppend: ({ random, fresh }): Subject => {
    const held = new Map<number, readonly number[]>()
    return () => {
      const value = Array.from({ length: 1 + random.int(3) }, () =>
        random.int(2) === 0
          ? (['r', random.int(2), null] as const)
          : (['append', random.int(2), fresh()] as const),
      )
      const perform = () =>
        value.map((step) => {
          const [kind, key, element] = step
          if (kind === 'r') return [kind, key, held.get(key) ?? null]
          held.set(key, [...(held.get(key) ?? []), element])
          return step
        })
      return [{ type: 'txn', value }, perform]
    }
  },
  keyValue: ({ random, fresh }): Subject => {
    let held = ''
    return () => {
      const type = pick(random, ['get', 'get', 'append', 'append', 'put'])
      const value = `${fresh() || ''}`
      if (type === 'get') return [{ type }, () => held]
      return [
        { type, value },
        () => {
          held = type === 'put' ? value : held + value
        },
      ]
    }
  },
  queue: ({ random, fresh }): Subject => {
    const held: number[] = []
    return () => {
      if (random.int(2) === 0) return [{ type: 'dequeue' }, () => held.shift() ?? null]
      const value = fresh()
      return [
        { type: 'enqueue', value },
        () => {
          held.push(value)
        },
      ]
    }
  },
  counter: ({ random }): Subject => {
    let held = 0
    return () => {
      const type = pick(random, ['read', 'add', 'increment'])
      const value = random.int(4) - 1
      if (type === 'add')
        return [
          { type, value },
          () => {
            held += value
          },
        ]
      return [{ type }, () => (type === 'read' ? held : ++held)]
    }
  },
  'counter that grows': ({ random }): Subject => {
    let held = 0
    return () => {
      const type = pick(random, ['read', 'add', 'increment', 'increment'])
      const value = 1 + random.int(3)
      if (type === 'add')
        return [
          { type, value },
          () => {
            held += value
          },
        ]
      return [{ type }, () => (type === 'read' ? held || null : ++held)]
    }
  },
  mutex: ({ random }): Subject => {
    let isHeld = false
    return () => {
      const wants = random.int(2) === 0
      return [{ type: wants ? 'acquire' : 'release' }, () => isHeld !== wants && (isHeld = wants) === wants]
    }
  },
} satisfies Record<string, (values: Values) => Subject>

export interface HistoryShape {
  readonly count: number
  readonly clients: number
  /** Default: no value is written twice. */
  readonly values?: number | undefined
  /** The share of operations that never return. Half of those take effect. */
  readonly timeouts: number
  /** Times are integers, so a short duration gives many ties. Default 2,000. */
  readonly durationMsMax?: number
}

/** In the order of the calls. */
export function generateHistory(
  create: (values: Values) => Subject,
  random: Random,
  shape: HistoryShape,
): Generated[] {
  const { count, clients, values, timeouts, durationMsMax = 2000 } = shape
  let serial = 0
  const next = create({
    random,
    fresh: () => (values ? random.int(values) : ++serial),
    recent: () => (values ? random.int(values) : serial + 1 - random.int(4)),
  })
  const freeMs = Array.from({ length: clients }, () => 0)
  const spans = Array.from({ length: count }, () => {
    const idleMs = Math.min(...freeMs)
    const callMs = idleMs + random.int(2 + Math.floor(durationMsMax / 10))
    const tookMs = random.int(durationMsMax + 1)
    freeMs[freeMs.indexOf(idleMs)] = callMs + tookMs
    return { callMs, returnMs: callMs + tookMs, atMs: callMs + random.int(tookMs + 1), tie: random.int(1000) }
  })
  return spans
    .sort((a, b) => a.atMs - b.atMs || a.tie - b.tie)
    .map(({ callMs, returnMs }): Generated => {
      const [input, perform] = next()
      if (random.float() >= timeouts) return { input, output: perform(), callMs, returnMs }
      if (random.int(2) === 0) perform()
      return { input, output: undefined, callMs, returnMs: undefined }
    })
    .sort((a, b) => a.callMs - b.callMs)
}

/** Repeats, near the end, a read from the middle of the history. */
export function withStaleRead(history: readonly Generated[]): Generated[] {
  const from = (share: number) => (each: Generated, at: number) =>
    at >= share * history.length && each.returnMs !== undefined
  const read = history.find((each, at) => from(0.5)(each, at) && typeof each.output === 'number')
  const late = history.find(from(0.9))
  if (!read || !late) throw new Error('the history is too short')
  return [...history, { ...read, callMs: late.callMs, returnMs: late.returnMs }]
}
