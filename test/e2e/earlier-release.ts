/** Builds an earlier release of Skedia from this repository's history. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

export const release010 = 'c2e009d'
export const release020 = 'efd9ecd'
export const release030 = '36820ac3'
export const release040 = '67a1087c'
export const release050 = '7803dcc4'
export const release060 = '14e1319e'
export const release070 = '55403624'
export const release080 = '63e85cb6'
export const release090 = '097e8dd9'

export const releases: Readonly<Record<string, string>> = {
  '0.1.0': release010,
  '0.2.0': release020,
  '0.3.0': release030,
  '0.4.0': release040,
  '0.5.0': release050,
  '0.6.0': release060,
  '0.7.0': release070,
  '0.8.0': release080,
  '0.9.0': release090,
}

/** Returns the path of its `bin/skedia.js`; undefined if the clone lacks the commit. */
export function buildRelease(commit: string, directory: string): string | undefined {
  mkdirSync(directory, { recursive: true })
  if (spawnSync('git', ['archive', '-o', `${directory}/source.tar`, commit]).status !== 0) return undefined
  execFileSync('tar', ['-xf', 'source.tar'], { cwd: directory })
  linkDependencies(directory)
  // Old dashboards drew a chart with uplot, which is not installed. No test opens their page.
  for (const name of ['latency-plot.tsx', 'page.css']) {
    const path = `${directory}/dashboard/browser/${name}`
    if (existsSync(path)) writeFileSync(path, readFileSync(path, 'utf8').replace(/^@?import .*uplot.*$/m, ''))
  }
  const build = "import { bundle } from './tools/bundle.mjs'; await bundle(process.cwd())"
  // 0.1.0 has no bundle.
  const compile = ['node_modules/typescript7/bin/tsc', '--noCheck']
  execFileSync(process.execPath, commit === release010 ? compile : ['--input-type=module', '-e', build], {
    cwd: directory,
  })
  return `${directory}/bin/skedia.js`
}

/** The aliases of the major versions that earlier releases need. They use the other packages as installed. */
const earlierVersions: Readonly<Record<string, string>> = {
  'fast-check': 'fast-check4',
  '@peculiar/x509': 'x509-2',
}

function linkDependencies(directory: string): void {
  for (const name of globSync(['[!@]*', '@*/*'], { cwd: 'node_modules' })) {
    const link = `${directory}/node_modules/${name}`
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(resolve('node_modules', earlierVersions[name] ?? name), link)
  }
}
