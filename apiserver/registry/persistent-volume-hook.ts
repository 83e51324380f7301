/**
 * Sets a PersistentVolume's `lastPhaseTransitionTime`, unless the client supplies a new value.
 * Source: k8s.io/kubernetes pkg/registry/core/persistentvolume/strategy.go.
 */
import { valueAt, withValueAt } from '../../lib/api/meta/json.ts'
import { type Clock, formatTime } from '../../lib/platform/clock.ts'
import { type ResourceHook, unprepared } from './hooks.ts'

const phase = ['status', 'phase']
const since = ['status', 'lastPhaseTransitionTime']

export function persistentVolumeHook(clock: Clock): ResourceHook {
  return {
    beforeCreate: async (_scope, object) =>
      unprepared(withValueAt(object, since, formatTime(clock.wallMs()))),
    shapeStatus(next, previous) {
      const before = valueAt(previous, since)
      if ((valueAt(next, since) ?? before) !== before) return next
      const isSamePhase = valueAt(next, phase) === valueAt(previous, phase)
      return withValueAt(next, since, isSamePhase ? before : formatTime(clock.wallMs()))
    },
  }
}
