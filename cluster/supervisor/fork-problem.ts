/**
 * Reports a member that has halted because the store's history forked. Pure.
 *
 * Both histories may have acknowledged writes, so only the user can choose. Either choice ends in
 * `skedia recover`: the histories have used the same revisions for different objects, so every watcher must
 * list again, which replacing the member would not achieve.
 */
import type { Fix } from '../../lib/component/cli-error.ts'
import type { Problem } from '../../lib/component/problem.ts'
import { memberStatusOf, type Observation } from './observation.ts'
import { diagnoseQuorum, isForked } from './quorum-diagnosis.ts'

export function forkProblem(
  forked: Observation,
  observations: readonly Observation[],
  addressOf: (name: string) => string | undefined,
): Problem {
  const { name } = forked.view
  const members = observations.filter(({ view }) => view.kind === 'store')
  const others = members.filter((one) => one.view.phase !== 'down' && !isForked(one))
  const responding = others.filter((one) => memberStatusOf(one)?.isLearner === false)
  // A recovery needs the quorum to be gone. The members that stay overlap each quorum without the forked one.
  const surplus = responding.slice(diagnoseQuorum(members).majority - 1)
  const stepsTo = (purpose: string, stopped: readonly Observation[], survivor: Observation): readonly Fix[] =>
    [...stopped, survivor].map(({ view }, index, { length }) => ({
      command: index < stopped.length ? `skedia kill ${view.name} --no-measure` : 'skedia recover',
      why: `${purpose}, step ${index + 1} of ${length}${addressOf(view.name) ? `, on ${addressOf(view.name)}` : ''}`,
    }))
  return {
    code: 'member-forked',
    severity: 'error',
    message:
      `${name} has stopped serving: its history differs from the others' from entry ${memberStatusOf(forked)?.forkIndex} on, probably ` +
      'because a member was put back from an older copy. Each history may have acknowledged writes that the other lacks',
    fixes: [
      ...(responding[0] ? stepsTo("to keep the others' history", surplus, responding[0]) : []),
      ...stepsTo(`to keep the history of ${name}`, others, forked),
    ],
  }
}
