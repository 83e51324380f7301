// skedia test-controller --invariants invariants.mjs ...
export function readyDatabasesHaveAClaim(state) {
  return state
    .list('Database')
    .filter(({ metadata, status }) => status?.phase === 'Ready' && !metadata.deletionTimestamp)
    .every(({ metadata }) => state.get('PersistentVolumeClaim', metadata.name, metadata.namespace))
}
