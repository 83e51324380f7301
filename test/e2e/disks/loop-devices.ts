/** What the tests of disks need to know about this machine's loop devices. */
import { execFileSync } from 'node:child_process'
import type { Test } from 'tap'
import { loopDiskObstacle } from '../../../lib/platform/host/loop-disk.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'

export function requireLoopDisks(t: Test): void {
  const obstacle = loopDiskObstacle(createNodeFiles(), { uid: process.getuid?.(), env: process.env })
  if (obstacle) skipFile(t, `needs ${obstacle}`)
}

/** Includes those whose image has been deleted. */
export function loopDevicesUnder(directory: string): readonly string[] {
  return execFileSync('losetup', ['--list', '--output', 'NAME,BACK-FILE'], { encoding: 'utf8' })
    .split('\n')
    .filter((line) => line.includes(`${directory}/`))
}
