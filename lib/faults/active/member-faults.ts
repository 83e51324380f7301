/** The list of faults for store members that have no supervisor. It holds only impairments. */
import type { Clock } from '../../platform/clock.ts'
import type { FaultPortRequest } from '../impairments/fault-port.ts'
import { PortSender } from '../impairments/port-sender.ts'
import { ActiveFaults } from './active-faults.ts'

export type MemberFaults = ActiveFaults & { close(): Promise<void> }

export function memberFaults(options: {
  readonly clock: Clock
  readonly peers: FaultPortRequest['peers']
  readonly send: (member: string, request: FaultPortRequest) => Promise<string | undefined>
}): MemberFaults {
  const { clock, peers, send } = options
  const processes = Object.keys(peers)
  const ports = new PortSender(clock, (member, share) => send(member, { peers, ...share }))
  const faults = new ActiveFaults(clock, {
    layout: () => ({ processes, machines: [] }),
    apply: ({ impairments }) => ports.set(processes, impairments),
    takeHits: (id) => ports.takeHits(id),
  })
  return Object.assign(faults, { close: () => faults.clear().then(() => ports.close()) })
}
