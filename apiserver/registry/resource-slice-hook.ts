/** Records when a device was tainted, which is when its pods' tolerations begin to run out. */
import { mapFields } from '../../lib/api/meta/field-pattern.ts'
import { isObject, withDefaults } from '../../lib/api/meta/json.ts'
import { type Clock, formatTime } from '../../lib/platform/clock.ts'
import type { ResourceHook } from './hooks.ts'

export function resourceSliceHook(clock: Clock): ResourceHook {
  return {
    setDefaults: (slice) =>
      mapFields(slice, 'spec.devices.*.taints.*', (taint) =>
        isObject(taint) ? withDefaults(taint, { timeAdded: formatTime(clock.wallMs()) }) : taint,
      ),
  }
}
