/** Conformance tests that every `StoreClient` implementation must pass. */
import { failoverConformance } from './failover.conformance.ts'
import { rangeConformance } from './range.conformance.ts'
import type { CreateStore } from './store-under-test.fixture.ts'
import { txnConformance } from './txn.conformance.ts'
import { maintenanceConformance } from './maintenance.conformance.ts'
import { watchConformance } from './watch.conformance.ts'

/** Declares the tests. `create` is called once per test and must provide three members. */
export function storeClientConformance(name: string, create: CreateStore): void {
  rangeConformance(name, create)
  txnConformance(name, create)
  maintenanceConformance(name, create)
  watchConformance(name, create)
  failoverConformance(name, create)
}
