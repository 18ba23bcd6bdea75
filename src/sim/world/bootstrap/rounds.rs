//! An empty server's rounds of inquiries. Each inquiry and each answer may be lost or late.

use super::{Step, Timer, addresses_of};
use crate::raft::types::ServerId;
use crate::server::bootstrap::{AdmissionReply, Answer, Decision, Inquiry, Profile, Target, Wait};
use crate::server::coverage::{self, Branch};
use crate::sim::base::{CheckResult, HostId, Micros, Violation, host_of, id_of};
use crate::sim::check::bootstrap::{check_admitted, check_damaged_answer, check_founding};
use crate::sim::nemesis::{Act, Moment};
use crate::sim::world::queue::Event;
use crate::sim::world::{CLUSTER, World};

/// The longest pause between two rounds.
const PAUSE_MAX: Micros = 20_000;

/// How long a supervisor takes to restart a server that has reported a lost majority.
const RESTART_DELAY: Micros = 100_000;

pub(super) fn host_at(target: &Target) -> HostId {
    host_of(ServerId(target.place))
}

impl World {
    /// Ends the current round, and schedules the server's next step.
    pub(super) fn pause_then(&mut self, host: HostId, delay: Micros, step: Step) {
        self.run().sequence += 1;
        let round = self.run().sequence;
        self.empty_server(host).expect("the empty server is running").round = round;
        self.set_timer(delay, Timer::Empty(host, round, step));
    }

    pub(super) fn step_empty(&mut self, host: HostId, round: u64, step: Step) -> CheckResult {
        let Some(server) = self.empty_server(host).filter(|it| it.round == round) else {
            return Ok(());
        };
        match step {
            Step::StartRound => {
                let (inquiry, targets) = server.rule.round();
                server.awaited = targets.len();
                let timeout = if targets.is_empty() { 0 } else { self.run().plan.round_timeout };
                self.set_timer(timeout, Timer::Empty(host, round, Step::EndRound));
                for target in targets {
                    let to = host_at(&target);
                    let inquiry = inquiry.clone();
                    self.transmit(host, to, Timer::Inquiry { from: host, round, target, inquiry });
                }
                Ok(())
            }
            Step::Receive(answer) => {
                server.answers.extend(answer);
                server.awaited -= 1;
                if server.awaited == 0 { self.end_round(host) } else { Ok(()) }
            }
            Step::EndRound => self.end_round(host),
            Step::Create(id, founding) => self.create_directory(host, id, founding),
        }
    }

    /// Sends an inquiry or an answer.
    fn transmit(&mut self, from: HostId, to: HostId, arrival: Timer) {
        let network = self.plan.network.clone();
        let has_faults = !self.nemesis.stopped;
        let reaches = self.network.reaches(from, to);
        let run = self.run();
        if !reaches || run.random.chance(network.loss) {
            return;
        }
        let is_late = has_faults && run.random.chance(run.plan.late);
        let delay_max = if is_late { 2 * run.plan.round_timeout } else { network.delay_max };
        let delay = run.random.between(network.delay_min, delay_max);
        self.set_timer(delay, arrival);
    }

    /// The inquiry takes effect even if its sender has given up or lost its disk since.
    pub(super) fn deliver_inquiry(
        &mut self,
        (from, round): (HostId, u64),
        target: Target,
        inquiry: &Inquiry,
    ) -> CheckResult {
        let to = host_at(&target);
        let answer = self.answer(to, inquiry)?.map(|answer| (target, answer));
        self.transmit(to, from, Timer::Empty(from, round, Step::Receive(answer)));
        Ok(())
    }

    fn answer(&mut self, host: HostId, inquiry: &Inquiry) -> Result<Option<Answer>, Violation> {
        if !self.is_up(host) {
            let server = self.empty_server(host).filter(|server| !server.has_decided);
            let answer = server.map(|server| server.rule.answer(inquiry));
            if self.is_damaged(host) {
                self.report_at_end(check_damaged_answer(id_of(host), answer.as_ref()));
            }
            return Ok(answer);
        }
        let places = 1..=self.plan.servers as u32;
        let profile = Profile {
            cluster: CLUSTER.to_owned(),
            founding: self.place(host).and_then(|place| place.founding.clone()),
            peer_addresses: places.map(|place| (place, addresses_of(place).peer)).collect(),
        };
        self.advance_clock(host);
        let answer = self.server(host).answer_inquiry(inquiry, &profile);
        if let Answer::Initialized(it) = &answer
            && let Some(AdmissionReply::Admitted { server, .. }) = it.admission
            && let Some(request) = &inquiry.admission
        {
            self.report_at_end(check_admitted(server, request.token, &self.safety));
            self.notice(host, Some(host_of(server)), Moment::Act(Act::ReportedAdmission));
        }
        self.finish_step(host)?;
        Ok(Some(answer))
    }

    /// A running server has tried to connect to a host whose disk is empty.
    pub(in crate::sim::world) fn observe_dial(&mut self, from: HostId, to: HostId) {
        let dialler = self.id(from);
        let now_ms = self.empty_clock_ms();
        if let Some(server) = self.empty_server(to) {
            let address = addresses_of(id_of(from).0).peer;
            server.rule.observe_dial(dialler, Some(address), now_ms);
        }
    }

    fn end_round(&mut self, host: HostId) -> CheckResult {
        self.stats.steps += 1;
        let now_ms = self.empty_clock_ms();
        let server = self.empty_server(host).expect("the empty server is running");
        let answers = std::mem::take(&mut server.answers);
        let decision = server.rule.decide(answers.clone(), now_ms);
        server.has_decided = matches!(decision, Decision::Found(_) | Decision::Join { .. });
        if server.last_decision.replace(decision.clone()).as_ref() != Some(&decision) {
            self.trace(|| format!("{} is empty, and decides {decision:?}", id_of(host)));
        }
        branch_of(&decision).into_iter().for_each(coverage::reached);
        self.notice_branches(host);
        let create = match decision {
            Decision::Found(record) => {
                self.rules.record(check_founding(id_of(host).0, &record, &answers));
                Step::Create(id_of(host), Some(record))
            }
            Decision::Join { server, .. } => Step::Create(server, None),
            Decision::Ask { .. } | Decision::Wait(_) => {
                let pause = self.run().random.between(1_000, PAUSE_MAX);
                self.pause_then(host, pause, Step::StartRound);
                return Ok(());
            }
            Decision::MajorityLost { running, .. } => return self.report_loss(host, &running),
            Decision::NewToken => {
                let detail = format!("{} is empty, and is told that it is not", id_of(host));
                return Err(Violation { property: "An empty disk's token is unused", detail });
            }
        };
        let run = self.run();
        let duration = run.random.between(1, run.plan.creation_max);
        self.pause_then(host, duration, create);
        self.aim_wipe(host);
        Ok(())
    }

    fn report_loss(&mut self, host: HostId, running: &[ServerId]) -> CheckResult {
        self.stop_empty(host);
        self.narrate(host, "membership", "gives up: the majority has lost its disks");
        self.queue.push(self.now + RESTART_DELAY, Event::Restart(host));
        // These servers have lost their disks since they answered, so a new cluster may be founded.
        if running.iter().all(|server| self.is_empty(host_of(*server))) {
            return Ok(());
        }
        let committed = self.safety.committed_count();
        let run = self.run();
        run.places[usize::from(host)].has_reported_loss = true;
        run.checker.on_verdict(committed, !run.wipes.spares_majority)
    }
}

fn branch_of(decision: &Decision) -> Option<Branch> {
    match decision {
        Decision::Wait(Wait::MajorityInDoubt { .. }) => Some(Branch::MajorityInDoubt),
        Decision::Wait(Wait::Dialled(_)) => Some(Branch::FoundingPrevented),
        Decision::Wait(Wait::MajorityOfOthers(_)) => Some(Branch::DamageWaits),
        Decision::MajorityLost { .. } => Some(Branch::MajorityLost),
        _ => None,
    }
}
