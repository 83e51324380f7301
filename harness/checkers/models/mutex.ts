/** A lock that is free at first. The output false means that the attempt failed, and had no effect. */
import { byCall, byReturn, type ValidOperation, isCompleted } from '../../history/model-operation.ts'
import { countBefore } from '../sorted.ts'
import { type CatalogModel, type Conflict, conflictOf } from './model.ts'

export interface MutexInput {
  readonly type: 'acquire' | 'release'
}

export function mutex(): CatalogModel<'free' | 'held', MutexInput, unknown> {
  return {
    inputFields: { acquire: [], release: [] },
    init: () => 'free',
    step: (state, { type }, output) => {
      if (output === false) return [type === 'release' || state === 'held', state]
      return type === 'acquire' ? [state === 'free', 'held'] : [state === 'held', 'free']
    },
    isReadOnly: (_input, output) => output === false,
    stateAfter: ({ type }, output) => (type === 'acquire' ? 'held' : output === false ? undefined : 'free'),
    decide: findUnreleased,
  }
}

/** Counts acquisitions and releases, and names the latest acquisitions that have too few releases. */
function findUnreleased(operations: readonly ValidOperation<MutexInput>[]): Conflict | undefined {
  const ofType = (type: MutexInput['type']) =>
    operations.filter(({ input, output }) => input.type === type && output !== false)
  const acquires = ofType('acquire').filter(isCompleted).sort(byReturn)
  const releases = ofType('release').sort(byCall)
  const calledBy = ({ returnMs }: ValidOperation): number =>
    countBefore(releases, ({ callMs }) => callMs <= returnMs)
  const end = acquires.findIndex((acquire, at) => calledBy(acquire) < at)
  const last = acquires[end]
  if (!last) return undefined
  const called = releases.slice(0, calledBy(last)).sort(byReturn)
  const since = ({ callMs }: ValidOperation): number =>
    called.length - countBefore(called, ({ returnMs }) => returnMs < callMs)
  const latestFirst = acquires.slice(0, end + 1).sort((a, b) => byCall(b, a))
  const count = 1 + latestFirst.findIndex((acquire, at) => since(acquire) < at)
  const reason = `the lock was acquired ${count} times, with at most ${count - 2} releases in between`
  return conflictOf(reason, latestFirst.slice(0, count))
}
