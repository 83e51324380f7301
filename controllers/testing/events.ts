/** The Events that controllers record, and the refusals that cause them. */
import { events } from '../../api/core/event.ts'
import { forbidden } from '../../api/meta/status.ts'
import type { ClusterWorld } from './cluster-world.ts'

/** Refuses every request such as `POST pods` from now on, as admission would. */
export function refuse(world: ClusterWorld, request: string): void {
  world.cluster.intercept = ({ method, target: { kind } }) =>
    `${method} ${kind.resource}` === request
      ? { type: 'refuse', error: forbidden(kind, 'x', 'refused') }
      : undefined
}

/** Waits for an Event whose `type reason: message` starts with `text`. */
export function untilEvent(world: ClusterWorld, text: string): Promise<void> {
  const lines = () =>
    world.cluster.all(events).map(({ type, reason, message }) => `${type} ${reason}: ${message}`)
  return world.until(() => lines().some((line) => line.startsWith(text)), text)
}
