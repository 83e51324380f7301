/** Bugs that remove a guard which exists for a race, such as the check of a leader's term. */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

export const raceBugs: readonly SourcePatch[] = [
  {
    name: 'the-term-is-checked-before-the-transaction',
    file: 'apiserver/leadership/term-guard.ts',
    find: 'const name = storageKeyOf(leases, term.namespace, term.leaseName)',
    replace: 'await this.confirm(term); return send(request); const name = ""',
  },
  {
    name: 'a-pod-overtakes-its-network-policy',
    file: 'kubelet/network/policy-gate.ts',
    find: 'await informer.current(this.#signal)',
    replace: 'informer.orEmpty',
    workload: 'network-policies',
  },
  {
    name: 'a-new-leader-trusts-its-warm-caches',
    file: 'lib/client/leadership/replica.ts',
    find: 'this.informers.catchUp()',
    replace: '',
  },
  {
    name: 'a-status-is-written-to-a-successor-of-its-pod',
    file: 'kubelet/pods/status-manager.ts',
    find: 'if (current.metadata.uid !== uid)',
    replace: 'if (false)',
    workload: 'containers',
  },
]
