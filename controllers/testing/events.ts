/** The Events that controllers record. */
import { events } from '../../lib/api/core/event.ts'
import type { ClusterWorld } from './cluster-world.ts'

/** Waits for an Event whose `type reason: message` starts with `text`. */
export function untilEvent(world: ClusterWorld, text: string): Promise<void> {
  const lines = () =>
    world.api.all(events).map(({ type, reason, message }) => `${type} ${reason}: ${message}`)
  return world.until(() => lines().some((line) => line.startsWith(text)), text)
}
