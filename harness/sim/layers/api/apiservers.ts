/** Supervised apiservers, and audited clients of them. */
import type { ApiserverConfig } from '../../../../apiserver/index.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import type { ApiBackend } from '../../../../lib/client/model/api-backend.ts'
import type { ObjectLog } from '../../../../lib/client/model/object-log.ts'
import {
  adminIdentity,
  simApiClient,
  startSimApiserver,
  userIdentity,
} from '../../../../cluster/library/simulated/components.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { Audit } from '../../../checkers/audit/audit.ts'
import { guestName } from '../../../workloads/user.ts'
import { withErrorsAsViolations, namespacePrefix } from '../../run/playback.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'

export interface ApiserverGate {
  isClosed: boolean
}

/** Returns each apiserver's switch for the fault `stale-apiserver`. */
export function addApiservers(
  simulation: Simulation,
  configOf: (
    process: SimProcess,
    gate: ApiserverGate,
  ) => Pick<ApiserverConfig, 'store'> & Partial<ApiserverConfig>,
): ReadonlyMap<string, ApiserverGate> {
  const gates = new Map(planeNames.apiservers.map((name) => [name, { isClosed: false }]))
  for (const [name, gate] of gates) {
    const start = (process: SimProcess) =>
      startSimApiserver(withErrorsAsViolations(simulation, process.platform, process), {
        name,
        ...configOf(process, gate),
      })
    simulation.slots.set(name, new Slot(simulation.world, { name, start, isExpected: () => false }))
  }
  return gates
}

export function auditOf(simulation: Simulation, objects: ObjectLog): Audit {
  return new Audit({
    objects,
    violate: (checker, message) => simulation.violate(checker, message),
    isClosed: ({ key }) => key.startsWith(namespacePrefix),
  })
}

/** One client for each apiserver, and one that fails over between them. */
export function userClients(
  simulation: Simulation,
  audit: Audit,
  adjust: (backend: ApiBackend) => ApiBackend,
): readonly ComponentClient[] {
  const { apiservers } = planeNames
  return [...apiservers.map((name) => [name]), apiservers].map((servers, index) => {
    const client = simApiClient({ platform: simulation.outside, apiservers: servers }, adminIdentity, 'user')
    return audit.client(client, () => ({ author: 'user', process: `user ${index}` }), adjust)
  })
}

export function guestClients({ outside: platform }: Simulation): readonly ComponentClient[] {
  return planeNames.apiservers.map((name) =>
    simApiClient({ platform, apiservers: [name] }, userIdentity(guestName), 'guest'),
  )
}
