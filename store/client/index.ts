/** Entry point for store clients. The apiserver imports nothing else from the store. */
export { createEtcdClient, type EtcdClientOptions } from './etcd/etcd-client.ts'
export { type KeyPrefixes, withKeyPrefix } from './key-prefix.ts'
export { createStoreClient, type StoreClientOptions } from './native-client.ts'
export {
  type StoreCallOptions,
  type Compare,
  type KeyValue,
  type MemberStatus,
  type TxnOperation,
  type OperationResult,
  prefixEnd,
  type RangeRequest,
  type RangeResponse,
  type RangeSort,
  type StoreClient,
  StoreError,
  type StoreErrorCode,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchBatch,
  type KeyEvent,
  type WatchRequest,
} from './store-client.ts'
