/** Timestamps the initial condition of a pod that is created with scheduling gates. */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { withValueAt } from '../../lib/api/meta/json.ts'
import { type Clock, formatTime } from '../../lib/platform/clock.ts'
import { type ResourceHook, unprepared } from './hooks.ts'

export function podHook(clock: Clock): ResourceHook {
  return {
    async beforeCreate(_scope, pod) {
      const conditions = asKind('Pod', pod).status?.conditions?.map((condition) => ({
        ...condition,
        lastTransitionTime: formatTime(clock.wallMs()),
      }))
      return unprepared(conditions ? withValueAt(pod, ['status', 'conditions'], conditions) : pod)
    },
  }
}
