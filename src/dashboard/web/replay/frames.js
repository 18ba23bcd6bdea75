// Turns a moment of a recording into the `Frame` that the board draws.

import { createHistory, placeOf } from './history.js';

/** @import {Frame, MessageView, ServerState} from '../shared/types.js' */
/** @import {Flight, FlightIndex} from './messages.js' */
/** @import {Recording} from './recording.js' */

/** How far a message has come in the step that sends it, so that it is clear of its sender. */
const PROGRESS_AT_START = 0.15;

/**
 * The servers are shown as they are after `step`. Messages and timers are shown at `position`,
 * which lies between two steps while they move.
 * @param {Recording} recording
 * @param {FlightIndex} flights
 * @returns {(step: number, position: number, showsHeartbeats: boolean) => Frame}
 */
export function createFrames(recording, flights) {
  const stateAt = createHistory(recording.steps);
  const places = [...new Set(recording.server_ids.map(placeOf))];
  return (step, position, showsHeartbeats) => {
    const { servers, links, stores } = stateAt(step);
    const upcoming = recording.steps[step + 1]?.servers ?? [];
    return {
      servers: places.flatMap((place) => {
        const server = servers.get(place);
        if (!server) return [];
        const { id, condition, notes } = server;
        const next = upcoming.find((change) => change.id === id)?.state;
        const state = server.state && advanceTimer(server.state, next, position - step);
        const age_us = condition === 'up' ? 0 : recording.steps[step].time_us - server.since_us;
        return [{ id, condition, state, notes, age_ms: age_us / 1000, store: stores?.[id] }];
      }),
      links,
      messages: flights(position, position)
        .filter((flight) => position < flight.end || flight.message.is_lost)
        .filter((flight) => showsHeartbeats || !flight.is_heartbeat)
        .map((flight) => viewOf(flight, position)),
    };
  };
}

/**
 * Moves an election timer towards its value in the next step, or to its end if it runs out there.
 * @param {ServerState} state
 * @param {Partial<ServerState> | null | undefined} next What the next step changes.
 * @param {number} fraction
 * @returns {ServerState}
 */
function advanceTimer(state, next, fraction) {
  const { timer } = state;
  if (fraction <= 0 || !timer || !next?.timer) return state;
  // A lesson may leave out the pre-vote.
  const runsOut = next.role === 'pre-candidate'
    || (next.role === 'candidate' && state.role === 'follower');
  const target = runsOut ? timer.timeout_ticks : next.timer.elapsed_ticks;
  const ticks = Math.max(target - timer.elapsed_ticks, 0) * fraction;
  return { ...state, timer: { ...timer, elapsed_ticks: timer.elapsed_ticks + ticks } };
}

/**
 * @param {Flight} flight
 * @param {number} position
 * @returns {MessageView}
 */
function viewOf({ message, key, start, end }, position) {
  const { kind, term, entries, is_refusal, text, from, to, is_lost } = message;
  const distance = (is_lost ? 0.5 : 1) - PROGRESS_AT_START;
  const progress = PROGRESS_AT_START + (distance * (position - start)) / (end - start);
  return { kind, term, entries, is_refusal, text, from, to, is_lost, key, progress };
}
