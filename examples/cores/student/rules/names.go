package rules

// ADAPT HERE, only if check.py says that it did not understand your RPCs: add your name of the field to its line.
// Case and underscores do not matter. The names of methods and types never matter.
var (
	termNames         = []string{"Term", "CurrentTerm", "CurTerm", "CandidateTerm", "LeaderTerm"}
	lastLogIndexNames = []string{"LastLogIndex", "LastLogIdx", "LastIndex"}
	lastLogTermNames  = []string{"LastLogTerm", "LastTerm"}
	voteGrantedNames  = []string{"VoteGranted", "Granted", "VotedGranted", "IsVoteGranted"}
	prevLogIndexNames = []string{"PrevLogIndex", "PrevLogIdx", "PreLogIndex", "PrevIndex"}
	prevLogTermNames  = []string{"PrevLogTerm", "PreLogTerm", "PrevTerm"}
	entriesNames      = []string{"Entries", "LogEntries", "Logs", "Log"}
	leaderCommitNames = []string{"LeaderCommit", "LeaderCommitIndex", "CommitIndex"}
	successNames      = []string{"Success", "Succeeded", "IsSuccess"}
	entryTermNames    = []string{"Term", "LogTerm", "CommandTerm", "TermReceived"}
	entryCommandNames = []string{"Command", "Cmd", "Data", "Value", "Op"}
)
