package tester

// The course draws annotations in its own timeline. Here they do nothing.

func Annotate(tag, short, long string)                                       {}
func AnnotatePoint(tag, short, long string)                                  {}
func AnnotatePointColor(tag, short, long, color string)                      {}
func AnnotateInfo(short, long string)                                        {}
func AnnotateInfoInterval(start int64, short, long string)                   {}
func AnnotateInterval(tag string, start int64, short, long string)           {}
func AnnotateIntervalColor(tag string, start int64, short, long, hue string) {}
func AnnotateContinuous(tag, short, long string)                             {}
func AnnotateContinuousColor(tag, short, long, color string)                 {}
func AnnotateContinuousEnd(tag string)                                       {}
func GetAnnotateTimestamp() int64                                            { return 0 }
func GetAnnotatorTimestamp() int64                                           { return 0 }
