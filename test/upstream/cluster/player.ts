/** Plays many scenarios at once on one control plane. Each has its own namespace and nodes. */
import { events } from '../../../lib/api/core/event.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { Event } from '../../../lib/api/types.ts'
import { createInformers, type Informer } from '../../../lib/client/index.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import type { TestControlPlane } from './control-plane.ts'
import { comparedKinds } from './manifests.ts'
import { ClusterScenarioRun } from './run.ts'
import type { UpstreamScenario } from './scenario.ts'
import { ObjectScope, scopeNameOf, type ScopedObject } from './scope.ts'
import type { Transcript } from './transcript.ts'

/**
 * Scenarios mostly wait, so the rate at which they start determines the load. That rate falls when ticks slow
 * down.
 */
const startsPerTick = 2
/** A controller writes its Events one at a time. If one arrives this late, more are waiting behind it. */
const eventDelayMsMax = 2500

export async function playAll(
  plane: TestControlPlane,
  scenarios: readonly UpstreamScenario[],
): Promise<Transcript[]> {
  const { platform, client } = plane
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const informers = createInformers(platform, client, tasks)
  const scopes = new Map<string | undefined, ObjectScope>()
  const scopeOf = (object: ScopedObject) => scopes.get(scopeNameOf(object))
  for (const kind of comparedKinds)
    informers.for(kind).onChange({
      add: (object) => scopeOf(object)?.put(object),
      update: (_, object) => scopeOf(object)?.put(object),
      delete: (object) => scopeOf(object)?.remove(object),
    })
  const tick = afterLateEvents(plane, informers.for(events).orEmpty)
  try {
    informers.start()
    await informers.waitForSync(tasks.signal)
    const starts: (() => Promise<Transcript>)[] = []
    // All nodes come first, because each new one makes the scheduler retry the pods of other scenarios.
    for (const [index, scenario] of scenarios.entries()) {
      const scope = new ObjectScope(index)
      const run = new ClusterScenarioRun({ ...plane, tick }, scope)
      scopes.set(scope.name, scope)
      await run.prepare()
      starts.push(() => run.play(scenario).finally(() => scopes.delete(scope.name)))
    }
    const runs: Promise<Transcript>[] = []
    for (const [index, start] of starts.entries()) {
      if (index % startsPerTick === 0) await tick()
      runs.push(start())
    }
    return await Promise.all(runs)
  } finally {
    await tasks.close()
  }
}

/** Returns a tick that lasts until the controllers have caught up with their Events. */
function afterLateEvents(plane: TestControlPlane, informer: Informer<Event>): TestControlPlane['tick'] {
  let lateCount = 0
  const observe = ({ lastTimestamp }: Event) => {
    if (plane.platform.clock.wallMs() - (parseApiTime(lastTimestamp) ?? Infinity) > eventDelayMsMax)
      lateCount += 1
  }
  informer.onChange({ add: observe, update: (_, event) => observe(event) })
  return async () => {
    for (let seen = -1; seen < lateCount; await plane.tick()) seen = lateCount
  }
}
