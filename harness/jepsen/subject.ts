/** The interface of the store under test. */
import type { ActiveImpairment, Impairment } from '../../faults/impairments/impairment.ts'
import type { StoreClient } from '../../store/client/index.ts'

export type MemberImpairment = Impairment | { readonly kind: 'full-disk'; readonly member: string }

/** Removes one fault. Resolves with evidence that it took effect, if there is any. */
export type Undo = () => Promise<string | undefined>

export interface Subject {
  readonly title: string
  readonly members: readonly string[]
  /** Whether other clients use it. If so, the check deletes its keys at the end. */
  readonly isShared: boolean
  /** Whether the check compacts it. */
  readonly isCompacted: boolean
  /** A client of one member, or of all. */
  connect(member: string | undefined): StoreClient
  act(action: 'kill' | 'start' | 'pause' | 'resume', member: string): Promise<unknown>
  inject(impairment: MemberImpairment): Promise<Undo>
  /** A message for each member that exited unexpectedly. */
  crashes(): Promise<readonly string[]>
  logFileOf(member: string): string
  close(): Promise<void>
}

const hitNouns: Readonly<Record<Impairment['kind'], string>> = {
  cut: 'frames lost',
  delay: 'frames delayed',
  'slow-disk': 'syncs delayed',
  'hung-disk': 'syncs held',
  'clock-jump': 'clock reads',
  'clock-drift': 'clock reads',
}

/** Injects an impairment through the members' fault ports, which count the affected operations. */
export async function impairThrough(
  ports: {
    impair(impairment: Impairment): Promise<ActiveImpairment>
    clear(ids: readonly number[]): Promise<number>
  },
  impairment: Impairment,
): Promise<Undo> {
  const { id } = await ports.impair(impairment)
  return async () => {
    const hits = await ports.clear([id])
    return hits > 0 ? `${hits} ${hitNouns[impairment.kind]}` : undefined
  }
}
