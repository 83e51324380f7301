/** The registry's part in dynamic resource allocation. */
import type { KubeObject } from '../../api/kind.ts'
import { asKind } from '../../api/meta/as-kind.ts'
import { mapFields } from '../../api/meta/field-pattern.ts'
import { isObject, withDefaults, withValueAt } from '../../api/meta/json.ts'
import { shareIdOf } from '../../api/resource/resource-claim.ts'
import { type Clock, formatTime } from '../../platform/clock.ts'
import { type ResourceHook, unprepared } from './hooks.ts'

/** Drops the statuses of devices that are being deallocated, which a scheduler need not know about. */
export function resourceClaimHook(): ResourceHook {
  return {
    shapeStatus(next, previous) {
      const [after, before] = [next, previous].map((claim) => asKind('ResourceClaim', claim).status)
      if (after?.allocation || !after?.devices) return next
      const released = before?.allocation?.devices?.results?.map(shareIdOf) ?? []
      const left = after.devices.filter((device) => !released.includes(shareIdOf(device)))
      return withValueAt(next, ['status', 'devices'], left.length > 0 ? left : undefined)
    },
  }
}

/** Records when a device was tainted, which is when its pods' tolerations begin to run out. */
export function resourceSliceHook(clock: Clock): ResourceHook {
  const stamped = <T extends KubeObject>(slice: T): T =>
    mapFields(slice, 'spec.devices.*.taints.*', (taint) =>
      isObject(taint) ? withDefaults(taint, { timeAdded: formatTime(clock.wallMs()) }) : taint,
    )
  return { beforeCreate: async (_scope, slice) => unprepared(stamped(slice)), shapeUpdate: stamped }
}
