/**
 * The pods that an injected fault keeps down or frozen. The supervisor lists their UIDs in
 * `<rootDir>/held-pods.json`, and the kubelet starts none of their containers. A file also reaches a kubelet
 * that restarts during the fault, and works while the API is down.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Files } from '../../lib/platform/files.ts'
import { readState } from './state-files.ts'

export function readHeldPods(files: Files, rootDir: string): readonly string[] {
  return readState<readonly string[]>(files, pathOf(rootDir)) ?? []
}

/** Makes these the only held pods of the node. @throws FilesError */
export function writeHeldPods(files: Files, rootDir: string, uids: readonly string[]): void {
  if (!files.exists(rootDir) || deepEqual(readHeldPods(files, rootDir), uids)) return
  if (uids.length === 0) files.remove(pathOf(rootDir))
  else files.write(pathOf(rootDir), JSON.stringify(uids))
}

function pathOf(rootDir: string): string {
  return `${rootDir}/held-pods.json`
}
