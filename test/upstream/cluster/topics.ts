/** The files of scenarios and of their transcripts. A topic has one of each. */
import { readdirSync, readFileSync } from 'node:fs'
import { clusterTestDirectory } from './manifests.ts'
import { parseScenarios, type UpstreamScenario } from './scenario.ts'

export function clusterTopics(): readonly string[] {
  return readdirSync(`${clusterTestDirectory}/scenarios`)
    .map((name) => name.replace('.txt', ''))
    .sort()
}

export function readClusterScenarios(topic: string): readonly UpstreamScenario[] {
  return parseScenarios(readFileSync(`${clusterTestDirectory}/scenarios/${topic}.txt`, 'utf8'))
}

export function transcriptPath(topic: string): string {
  return `${clusterTestDirectory}/transcripts/${topic}.txt`
}
