/**
 * Prepares the search of a register that `register-order.ts` cannot decide, with what the whole history
 * shows:
 *
 * - The only write of a value takes effect before the first read of it returns, even if the write is pending.
 * - Such a value may not be overwritten while reads of it are left, so the state counts those reads.
 * - Values that no operation asks for are all alike.
 * - A pending write of a value that nobody reads can only serve to make a comparison fail.
 */
import { byReturn, isCompleted, type Timed } from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'
import type { ModelProblem } from '../models/model.ts'
import { addTo } from '../sorted.ts'
import { type RegisterAccess, valueSourcesOf } from './register-access.ts'

/** Values are numbered from 1, and 0 stands for all that nobody asks for. */
interface Move {
  readonly reads: number
  readonly excludes: number
  /** The state after a write. */
  readonly next: number
  readonly countedReads: number
}

const none = -1

/** A state is `value + readsLeft * valueCount`, where `value` is the number of the register's value. */
export function registerProblem(
  accesses: readonly RegisterAccess[],
  initial: ValueKey,
): ModelProblem<number, Move> {
  const sources = valueSourcesOf(accesses, initial)
  const returnOf = deadlinesOf(accesses, sources)
  const isCounted = (access: RegisterAccess): boolean =>
    access.reads !== undefined && returnOf(access) < Infinity && sources.get(access.reads) !== 'several'
  const numbers = new Map<ValueKey | undefined, number>()
  const readCounts = new Map<ValueKey | undefined, number>()
  const lastFailuresMs = new Map<ValueKey, number>()
  for (const access of accesses) {
    const { reads, excludes, returnMs } = access
    const asked = reads ?? excludes
    if (asked !== undefined && !numbers.has(asked)) numbers.set(asked, numbers.size + 1)
    if (reads !== undefined) readCounts.set(reads, (readCounts.get(reads) ?? 0) + Number(isCounted(access)))
    if (excludes !== undefined)
      lastFailuresMs.set(excludes, Math.max(returnMs, lastFailuresMs.get(excludes) ?? returnMs))
  }
  const base = numbers.size + 1
  const stateOf = (value: ValueKey): number => (numbers.get(value) ?? 0) + base * (readCounts.get(value) ?? 0)
  const usefulUntilMs = ({ reads }: RegisterAccess): number => {
    if (reads !== undefined) return lastFailuresMs.get(reads) ?? -Infinity
    return lastFailuresMs.size > 0 ? Infinity : -Infinity
  }
  const operations = accesses.map((access) => {
    const { id, callMs, reads, excludes, writes } = access
    const next = writes === undefined ? none : stateOf(writes)
    const input: Move = {
      reads: numbers.get(reads) ?? none,
      excludes: numbers.get(excludes) ?? none,
      next,
      countedReads: Number(isCounted(access)),
    }
    const kind = `${input.reads} ${input.excludes} ${next} ${input.countedReads}`
    const isOptional = !isCompleted(access) && !readCounts.has(writes)
    const returnMs = isOptional ? usefulUntilMs(access) : returnOf(access)
    return { id, callMs, returnMs, input, output: undefined, isOptional, kind }
  })
  return {
    operations,
    model: {
      init: () => stateOf(initial),
      // A read lowers the count of reads that are left, but a lower count never makes a move illegal.
      isReadOnly: ({ next }) => next === none,
      step: (state, { reads, excludes, next, countedReads }) => {
        const value = state % base
        const isLegal = (reads === none || reads === value) && excludes !== value
        const left = state - countedReads * base
        return next === none ? [isLegal, left] : [isLegal && left < base, next]
      },
    },
  }
}

/** The time by which each operation has taken effect. It is never before the operation's call. */
function deadlinesOf(
  accesses: readonly RegisterAccess[],
  sources: ReturnType<typeof valueSourcesOf>,
): (access: RegisterAccess) => number {
  const deadlinesMs = new Map<RegisterAccess, number>()
  for (const { reads, returnMs } of accesses.filter(isCompleted).sort(byReturn)) {
    let write = sources.get(reads)
    while (typeof write === 'object' && !deadlinesMs.has(write) && returnMs < write.returnMs) {
      deadlinesMs.set(write, Math.max(write.callMs, returnMs))
      write = sources.get(write.reads)
    }
  }
  return (access) => deadlinesMs.get(access) ?? access.returnMs
}

/**
 * Runs the problems of several registers side by side. No pending operation may read, and none may exclude.
 */
export function productOf(
  operations: readonly Timed[],
  registers: readonly ModelProblem<number, Move>[],
): ModelProblem<readonly number[], readonly (readonly [register: number, move: Move])[]> {
  const parts = new Map<number, (readonly [number, ModelProblem<number, Move>['operations'][number]])[]>()
  for (const [at, register] of registers.entries())
    for (const part of register.operations) addTo(parts, part.id, [at, part] as const)
  return {
    operations: operations.map(({ id, callMs, returnMs }) => {
      const own = parts.get(id) ?? []
      const needed = own.filter(([, { isOptional }]) => !isOptional)
      const input = own.map(([at, part]) => [at, part.input] as const)
      const deadlineMs = needed.reduce((ms, [, part]) => Math.min(ms, part.returnMs), returnMs)
      const isUseless = own.length > 0 && needed.length === 0
      return { id, callMs, returnMs: isUseless ? -Infinity : deadlineMs, input, output: undefined }
    }),
    model: {
      init: () => registers.map(({ model }) => model.init()),
      isReadOnly: (moves) => moves.every(([at, move]) => registers[at]?.model.isReadOnly?.(move, undefined)),
      step: (before, moves) => {
        const states = [...before]
        for (const [at, move] of moves) {
          const result = registers[at]?.model.step(before[at] ?? 0, move, undefined)
          if (!result?.[0]) return [false, before]
          states[at] = result[1]
        }
        return [true, states]
      },
    },
  }
}
