/**
 * A controller that exposes a lost wake-up. The real controllers would mask one, because their own writes put
 * their keys in the queue again. This controller makes no such write, and a user creates a Secret while the
 * controller's snapshot of the cache is in use.
 */
import type { ControllerDefinition } from '../../../../controllers/framework/controller.ts'
import { namespaces } from '../../../../lib/api/core/namespace.ts'
import { secrets } from '../../../../lib/api/core/secret.ts'
import { ensureCreated } from '../../../../controllers/framework/errors.ts'
import { existence } from '../../../../controllers/framework/reads.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import { sleep } from '../../../../lib/platform/clock.ts'

export const witnessName = 'witness-controller'
const metadata = { namespace: 'default', name: 'late' }
/** Long enough for the Secret to reach the cache. */
const deliveryMs = 200

export function witnessController(user: ComponentClient, onSeen: () => void): ControllerDefinition {
  return {
    name: witnessName,
    start: (setup) => {
      setup.watch(secrets)
      setup.reconcileEach(namespaces, {
        name: 'witness',
        when: (namespace) => namespace.metadata.name === metadata.namespace,
        only: existence,
        reconcile: async (context) => {
          const cache = context.read(secrets)
          await context.irreversibly(async () => {
            await ensureCreated(user.resource(secrets).create({ apiVersion: 'v1', kind: 'Secret', metadata }))
            await sleep(context.platform.clock, deliveryMs, context.signal)
          })
          if (cache.get(metadata.namespace, metadata.name)) onSeen()
        },
      })
    },
  }
}
