/**
 * An active fault in the responses of `/begin` and `/end`, and in the watchdog's heartbeat. The other side
 * may be release 0.8.0, so a partition has the kind `split` there.
 */
import type { ActiveFault } from '../../lib/faults/active/active-fault.ts'
import type { FaultChange } from '../../lib/faults/active/active-faults.ts'

type Partition = Extract<ActiveFault, { kind: 'partition' }>

export type WireFault =
  Exclude<ActiveFault, Partition> | (Omit<Partition, 'kind'> & { readonly kind: 'split' })

export type WireChange = Omit<FaultChange, 'fault'> & { readonly fault: WireFault }

export function encodeFault(fault: ActiveFault): WireFault {
  return fault.kind === 'partition' ? { ...fault, kind: 'split' } : fault
}

export function decodeFault(fault: WireFault): ActiveFault {
  return fault.kind === 'split' ? { ...fault, kind: 'partition' } : fault
}

export function encodeChange(change: FaultChange): WireChange {
  return { ...change, fault: encodeFault(change.fault) }
}

export function decodeChange(change: WireChange): FaultChange {
  return { ...change, fault: decodeFault(change.fault) }
}
